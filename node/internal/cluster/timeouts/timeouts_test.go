package timeouts

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestMonitor(t *testing.T) {
	var log strings.Builder
	var answered uint64
	m := New(Config{Log: slog.New(slog.NewTextHandler(&log, nil)), Answered: func() uint64 { return answered }})
	warnings := func() int { return strings.Count(log.String(), "\n") }

	for now := time.Duration(0); now < 10*time.Second; now += time.Second {
		m.Record(now, now, "n3")
		answered += 100_000
	}
	if got := m.Recent(10 * time.Second); got.Checks != 10 || got.Frequent() || got.Starved() || warnings() != 0 {
		t.Errorf("stray timeouts of a busy node: %+v, log %q", got, &log)
	}
	if got := m.Recent(2 * period); got != nil {
		t.Errorf("two periods later: %+v", got)
	}

	for now := time.Hour; now < time.Hour+3*period; now += time.Second {
		m.Record(now, now-70*time.Millisecond, "n2")
	}
	got := m.Recent(time.Hour + 3*period)
	if !got.Frequent() || !got.Starved() || !slices.Equal(got.Owners, []string{"n2"}) || m.Total() != 190 {
		t.Errorf("three minutes of starvation: %+v, %d in all", got, m.Total())
	}
	if warnings() != 3 || !strings.Contains(log.String(), "this_node_starved=true") {
		t.Errorf("want one warning a minute, got:\n%s", &log)
	}
}
