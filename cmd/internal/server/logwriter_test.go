package server

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A gatedLog blocks until its gate is closed.
type gatedLog struct {
	gate chan struct{}
	text strings.Builder
}

func (l *gatedLog) Write(b []byte) (int, error) {
	<-l.gate
	return l.text.Write(b)
}

func TestStalledLogDelaysOneLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &gatedLog{gate: make(chan struct{})}
		w := newLogWriter(log, true)
		line := strings.Repeat("x", 1023) + "\n"
		start := time.Now()
		for range 1 + maxLogBacklog/len(line) + 5 {
			w.Write([]byte(line))
		}
		if took := time.Since(start); took != logTimeout {
			t.Errorf("writers have waited for %v", took)
		}
		close(log.gate)
		synctest.Wait()
		w.Write([]byte("last\n"))
		text := log.text.String()
		if kept := strings.Count(text, line); kept != 1025 || !strings.HasSuffix(text, `"lines":5}`+"\nlast\n") {
			t.Errorf("%d lines, and then %q", kept, text[len(text)-200:])
		}
	})
}
