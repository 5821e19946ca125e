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
	maxLines     = 20  // per message and window
	maxMessages  = 128 // distinct messages per window
)

// A message identifies the lines that count as repetitions of each other.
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

// A tally counts the lines of one message, and holds the last suppressed one.
type tally struct {
	lines   int
	last    slog.Record
	handler slog.Handler // the handler that last was meant for
	order   uint64       // the position of last among all suppressed lines
}

// window counts the lines of one minute.
type window struct {
	flushMu sync.Mutex // held while flush writes

	mu      sync.Mutex
	ends    time.Time
	tallies map[message]*tally
	held    uint64      // counts suppressed lines, for tally.order
	timer   *time.Timer // ends the window; nil while no line is held back
}

// admit counts a line, and reports whether to write it now.
func (w *window) admit(handler slog.Handler, r *slog.Record) bool {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil && !now.Before(w.ends) {
		clear(w.tallies)
		w.ends = now.Add(windowLength)
	}
	t := w.tallyOf(messageOf(r))
	t.lines++
	if t.lines <= maxLines {
		return true
	}
	w.held++
	t.last = r.Clone()
	t.handler = handler
	t.order = w.held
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

// flush ends the window and writes the last suppressed line of each message. It preserves their
// order, so that after alternating "lost" and "recovered" lines the log ends with the current
// state.
func (w *window) flush() {
	w.flushMu.Lock()
	defer w.flushMu.Unlock()
	for _, t := range w.end() {
		if dropped := t.lines - maxLines - 1; dropped > 0 {
			t.last.AddAttrs(slog.Int("left_out", dropped))
		}
		if t.lines > maxLines {
			_ = t.handler.Handle(always, t.last) // there is nowhere to report a logging error
		}
	}
}

// end resets the window and returns its tallies, ordered by their last suppressed line.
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
