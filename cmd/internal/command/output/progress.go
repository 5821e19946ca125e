package output

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/term"
)

// A Progress reports how far a command has got. On a terminal it rewrites one line; otherwise it
// prints a new line every few seconds.
type Progress struct {
	out      *os.File
	terminal bool
	every    time.Duration
	last     time.Time
	shown    bool
}

// NewProgress returns a Progress that prints to out.
func NewProgress(out *os.File) *Progress {
	p := &Progress{out: out, terminal: term.IsTerminal(int(out.Fd())), every: 2 * time.Second, last: time.Now()}
	if p.terminal {
		p.every = 100 * time.Millisecond
	}
	return p
}

// Show prints a progress line, unless the previous one is too recent.
func (p *Progress) Show(format string, args ...any) {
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

// End clears the progress line on a terminal.
func (p *Progress) End() {
	if p.terminal && p.shown {
		fmt.Fprint(p.out, "\r\x1b[K")
	}
}
