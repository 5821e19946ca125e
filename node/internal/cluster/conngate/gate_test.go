package conngate

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"testing"
)

// TestGate: one address gets half, there is room for others, and who is known counts no more.
func TestGate(t *testing.T) {
	var log bytes.Buffer
	g := New(10, slog.New(slog.NewTextHandler(&log, nil)))
	from := func(last byte) net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, last), Port: 9} }
	var known []func()
	enter := func(last byte, want int) {
		t.Helper()
		got := 0
		for range 20 {
			if k, ok := g.Enter(from(last)); ok {
				known, got = append(known, k), got+1
			}
		}
		if got != want {
			t.Errorf("%d are in from address %d, want %d", got, last, want)
		}
	}
	enter(1, 5)
	enter(2, 3)
	enter(3, 1)
	if n := strings.Count(log.String(), "refused"); n != 2 {
		t.Errorf("the log says %d times that some are refused, want one line: %s", n, log.String())
	}
	if n := g.Refused(); n != 15+17+19 {
		t.Errorf("%d were refused, want 51", n)
	}
	for _, k := range known {
		k()
		k() // twice is once
	}
	if len(g.byNetwork) != 0 || g.pending != 0 {
		t.Errorf("%d are still counted, of %v", g.pending, g.byNetwork)
	}
	enter(1, 5)
}
