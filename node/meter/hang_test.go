package meter

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/stall"
)

func TestHungDiskIsAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var events strings.Builder
		m, err := Open(Config{Dir: t.TempDir(), Sink: Writer{To: &events}, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		thaw := make(chan struct{})
		_ = m.disk.Do(func() error { <-thaw; return nil }, nil)

		start := time.Now()
		use := func(subject string) []Use {
			return []Use{{Series: Series{Policy: "api", Subject: subject, Unit: "requests"}, Amount: 1}}
		}
		if !m.Refuses(true) || m.Refuses(false) || !m.Stats().Full || !m.Hangs() {
			t.Errorf("refuses exact usage: %v, other usage: %v; %+v", m.Refuses(true), m.Refuses(false), m.Stats())
		}
		for _, err := range []error{
			m.Record(use("denied"), true), m.Await(Once{Number: 1, Uses: use("denied")}, true), m.Flush(t.Context()),
		} {
			if !errors.Is(err, stall.ErrHung) {
				t.Errorf("got %v, want %v", err, stall.ErrHung)
			}
		}
		m.AddRequests("api", "admitted", 1)
		m.Sync()
		if took := time.Since(start); took > 0 {
			t.Errorf("callers have waited for %v", took)
		}

		time.Sleep(2 * time.Minute)
		close(thaw)
		time.Sleep(2 * time.Second)
		if m.Refuses(true) {
			t.Error("exact usage is still refused")
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if text := events.String(); !strings.Contains(text, "admitted") || strings.Contains(text, "denied") {
			t.Errorf("billed: %s", text)
		}
	})
}

// A stuckSink ignores its context, like a file on a disk that hangs.
type stuckSink chan struct{}

func (s stuckSink) Send(context.Context, []Event) ([]Refusal, error) {
	<-s
	return nil, nil
}

func TestCloseGivesUpOnAStuckSink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := make(stuckSink)
		defer synctest.Wait() // the abandoned delivery still writes to the directory
		defer close(sink)
		m, err := Open(Config{Dir: t.TempDir(), Sink: sink, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		m.AddRequests("api", "ann", 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := m.Close(ctx); !errors.Is(err, stall.ErrHung) || m.Stats().Made != 1 {
			t.Errorf("%v, with %d events in the spool", err, m.Stats().Made)
		}
	})
}
