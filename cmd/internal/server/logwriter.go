package server

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// logTimeout is how long a goroutine waits for its log line to be written.
	logTimeout = 100 * time.Millisecond
	// maxLogBacklog bounds the bytes of the lines that wait for a stalled log.
	maxLogBacklog = 1 << 20
)

// A logWriter keeps a log that stalls, such as a file on a hung disk or a pipe that nobody reads, from
// stalling the node. Normally Write returns when the line is written. After a timeout, lines are queued
// until the log has caught up.
type logWriter struct {
	to      io.Writer
	onDrops func(lines int) []byte // returns the line that reports dropped ones

	mu      sync.Mutex
	queue   []byte
	dropped int
	drained chan struct{} // closed when the queue is empty; nil if no goroutine is writing
	stalled bool
}

func newLogWriter(to io.Writer, asJSON bool) *logWriter {
	format := "time=%s level=WARN msg=%q lines=%d\n"
	if asJSON {
		format = `{"time":%q,"level":"WARN","msg":%q,"lines":%d}` + "\n"
	}
	return &logWriter{to: to, onDrops: func(lines int) []byte {
		const message = "the log has stalled, and lines were dropped; check the disk or the reader of stderr"
		return fmt.Appendf(nil, format, time.Now().Format(time.RFC3339Nano), message, lines)
	}}
}

// Write implements io.Writer. It never fails, because nobody could be told.
func (w *logWriter) Write(line []byte) (int, error) {
	drained := w.enqueue(line)
	if drained == nil {
		return len(line), nil
	}
	timer := time.NewTimer(logTimeout)
	defer timer.Stop()
	select {
	case <-drained:
	case <-timer.C:
		w.mu.Lock()
		w.stalled = w.stalled || w.drained == drained
		w.mu.Unlock()
	}
	return len(line), nil
}

// enqueue adds a line, and returns the channel to wait for, or nil if the log has stalled.
func (w *logWriter) enqueue(line []byte) chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.queue) < maxLogBacklog {
		w.queue = append(w.queue, line...)
	} else {
		w.dropped++
	}
	if w.drained == nil {
		w.drained = make(chan struct{})
		go w.drain()
	}
	if w.stalled {
		return nil
	}
	return w.drained
}

func (w *logWriter) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) > 0 {
		text := w.queue
		if w.dropped > 0 {
			text = append(text, w.onDrops(w.dropped)...)
		}
		w.queue = nil
		w.dropped = 0
		w.mu.Unlock()
		_, _ = w.to.Write(text)
		w.mu.Lock()
	}
	close(w.drained)
	w.drained = nil
	w.stalled = false
}
