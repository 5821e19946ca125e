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

// Sink is a meter.Sink in memory. The zero value is ready for use.
type Sink struct {
	// Away has it fail.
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

// Events returns all that it has received.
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
	for _, of := range r.Totals {
		totals[of.Subject+" "+of.Policy+" "+of.Unit] = of.Value
	}
	return r, totals
}

// Crash ends a meter that is at rest, and returns a directory with what kill -9 would have left in its own.
func (s *Sink) Crash(t testing.TB, m *meter.Meter, dir string) string {
	t.Helper()
	left := t.TempDir()
	if err := os.CopyFS(left, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	defer s.Away.Store(s.Away.Swap(true))
	m.Close(context.Background()) // what it does now is in the old directory alone
	return left
}
