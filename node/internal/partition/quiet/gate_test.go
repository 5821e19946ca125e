package quiet

import (
	"testing"
	"time"
)

func TestGate(t *testing.T) {
	var now time.Duration
	var checks uint64
	var needsQuick bool
	g := NewGate(Config{
		Elapsed:            func() time.Duration { return now },
		NeedsQuickTakeover: func() bool { return needsQuick },
		Checks:             func() uint64 { return checks },
		Counters:           func() uint64 { return 0 },
	})
	for _, c := range []struct {
		after      time.Duration
		checks     uint64
		needsQuick bool
		want       bool
	}{
		{0, 0, false, false},
		{time.Second, 2000, false, true},
		{time.Second, 50_000, false, true},
		{time.Second, 51_000, false, false},
		{5 * time.Second, 0, false, false},
		{4 * time.Second, 0, false, true},
		{time.Second, 0, true, false},
		{time.Second, 0, false, true},
	} {
		now += c.after
		checks += c.checks
		needsQuick = c.needsQuick
		if g.IsOpen() != c.want {
			t.Errorf("%+v: the result differs", c)
		}
	}
	g.Lock()
	if g.IsOpen() {
		t.Error("a locked gate is open")
	}
}

func TestCountersCloseTheGateForAMinute(t *testing.T) {
	var now time.Duration
	var counters uint64
	g := NewGate(Config{
		Elapsed:            func() time.Duration { return now },
		NeedsQuickTakeover: func() bool { return false },
		Checks:             func() uint64 { return 0 },
		Counters:           func() uint64 { return counters },
	})
	for _, c := range []struct {
		after    time.Duration
		counters uint64
		want     bool
	}{
		{time.Second, 0, true},
		{time.Second, 1, false},
		{59 * time.Second, 0, false},
		{time.Second, 0, true},
		{time.Hour, 1, false},
	} {
		now += c.after
		counters += c.counters
		if g.IsOpen() != c.want {
			t.Errorf("%+v: the result differs", c)
		}
	}
}
