package main

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/term"
)

// A progress reports how far a command has got. On a terminal it rewrites one line; otherwise it
// prints a new line every few seconds.
type progress struct {
	out      *os.File
	terminal bool
	every    time.Duration
	last     time.Time
	shown    bool
}

func newProgress(out *os.File) *progress {
	p := &progress{out: out, terminal: term.IsTerminal(int(out.Fd())), every: 2 * time.Second, last: time.Now()}
	if p.terminal {
		p.every = 100 * time.Millisecond
	}
	return p
}

// show prints a progress line, unless the previous one is too recent.
func (p *progress) show(format string, args ...any) {
	now := time.Now()
	if now.Sub(p.last) < p.every {
		return
	}
	p.last, p.shown = now, true
	if p.terminal {
		fmt.Fprintf(p.out, "\r\x1b[K"+format, args...)
		return
	}
	fmt.Fprintf(p.out, format+"\n", args...)
}

// end clears the progress line on a terminal.
func (p *progress) end() {
	if p.terminal && p.shown {
		fmt.Fprint(p.out, "\r\x1b[K")
	}
}
