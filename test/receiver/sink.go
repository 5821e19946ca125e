package receiver

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/drossel-dev/drossel/node/meter"
)

// Sink is an in-memory meter.Sink. The zero value is ready for use.
type Sink struct {
	// Away makes Send fail.
	Away atomic.Bool

	mu     sync.Mutex
	events []meter.Event
}

// Send implements meter.Sink.
func (s *Sink) Send(_ context.Context, events []meter.Event) ([]meter.Refusal, error) {
	if s.Away.Load() {
		return nil, errors.New("the sink is away")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, events...)
	return nil, nil
}

// Events returns all events received so far.
func (s *Sink) Events() []meter.Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events)
}

// Report verifies the events, and returns their totals by "SUBJECT POLICY UNIT".
func (s *Sink) Report(t testing.TB) (meter.Report, map[string]string) {
	t.Helper()
	var v meter.Verifier
	for _, e := range s.Events() {
		if err := v.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	r, totals := v.Report(), make(map[string]string)
	for _, total := range r.Totals {
		totals[total.Subject+" "+total.Policy+" "+total.Unit] = total.Value
	}
	return r, totals
}

// Crash simulates kill -9 of an idle meter whose directory is dir. It closes the meter, and returns
// a copy of dir from before that.
func (s *Sink) Crash(t testing.TB, m *meter.Meter, dir string) string {
	t.Helper()
	crashed := t.TempDir()
	if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	defer s.Away.Store(s.Away.Swap(true))
	m.Close(context.Background()) // affects only the old directory
	return crashed
}
