package logflood

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	windowLength = time.Minute
	maxLines     = 20  // of one message in a window
	maxMessages  = 128 // that a window counts separately
)

// message is what repeated lines have in common.
type message struct {
	level slog.Level
	text  string
}

func messageOf(r *slog.Record) message {
	if i := strings.IndexAny(r.Message, `0123456789"`); i > 0 {
		return message{r.Level, r.Message[:i]}
	}
	return message{r.Level, r.Message}
}

// tally counts the lines of one message, and has the last that was held back.
type tally struct {
	lines   int
	last    slog.Record
	handler slog.Handler // of last
	order   uint64       // of last among all lines that were held back
}

// window counts the lines of one minute.
type window struct {
	flushing sync.Mutex // held while flush writes

	mu      sync.Mutex
	ends    time.Time
	tallies map[message]*tally
	held    uint64
	timer   *time.Timer // ends the window; nil while no line is held back
}

// admit counts a line, and says whether it is to be written now.
func (w *window) admit(to slog.Handler, r *slog.Record) bool {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil && !now.Before(w.ends) {
		clear(w.tallies)
		w.ends = now.Add(windowLength)
	}
	t := w.tallyOf(messageOf(r))
	if t.lines++; t.lines <= maxLines {
		return true
	}
	w.held++
	t.last, t.handler, t.order = r.Clone(), to, w.held
	if w.timer == nil {
		w.timer = time.AfterFunc(w.ends.Sub(now), w.flush)
	}
	return false
}

func (w *window) tallyOf(m message) *tally {
	if w.tallies[m] == nil && len(w.tallies) >= maxMessages {
		m.text = ""
	}
	if w.tallies[m] == nil {
		w.tallies[m] = new(tally)
	}
	return w.tallies[m]
}

// flush ends the window. It keeps the order of the lines, so that of "lost" and "back again" the one that holds is written last.
func (w *window) flush() {
	w.flushing.Lock()
	defer w.flushing.Unlock()
	for _, t := range w.end() {
		if missing := t.lines - maxLines - 1; missing > 0 {
			t.last.AddAttrs(slog.Int("left_out", missing))
		}
		if t.lines > maxLines {
			_ = t.handler.Handle(always, t.last) // a log that fails can't say so
		}
	}
}

func (w *window) end() []*tally {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
	}
	tallies := slices.SortedFunc(maps.Values(w.tallies), func(a, b *tally) int { return cmp.Compare(a.order, b.order) })
	clear(w.tallies)
	w.timer, w.ends = nil, time.Time{}
	return tallies
}
