package conngate

import (
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/transport"
)

const (
	// MaxPending is the limit on unauthenticated connections. When a cluster of a thousand nodes
	// starts, each of them is unauthenticated for a few milliseconds.
	MaxPending = 1024
	// logInterval is the minimum time between warnings about refused connections.
	logInterval = time.Minute
)

// A Gate counts unauthenticated connections. Create it with New. It is safe for concurrent use.
type Gate struct {
	limit int
	log   *slog.Logger

	mu        sync.Mutex // guards the fields below
	pending   int
	byNetwork map[netip.Prefix]int
	refused   uint64
	reported  time.Time
}

// New returns a Gate that admits up to limit unauthenticated connections.
func New(limit int, log *slog.Logger) *Gate {
	return &Gate{limit: limit, log: log, byNetwork: make(map[netip.Prefix]int)}
}

// Enter reports whether a connection from addr may be accepted. If so, the caller must call release
// when the connection is authenticated or closed, whichever comes first. release is idempotent.
func (g *Gate) Enter(addr net.Addr) (release func(), ok bool) {
	from := transport.NetworkOf(addr)
	g.mu.Lock()
	defer g.mu.Unlock()
	if left := g.limit - g.pending; left <= 0 || g.byNetwork[from] > 0 && g.byNetwork[from] >= left {
		g.refuse(addr)
		return nil, false
	}
	g.pending++
	g.byNetwork[from]++
	return sync.OnceFunc(func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.pending--
		g.byNetwork[from]--
		if g.byNetwork[from] == 0 {
			delete(g.byNetwork, from)
		}
	}), true
}

// Refused returns the number of refused connections.
func (g *Gate) Refused() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.refused
}

// refuse counts a refused connection. It rate-limits its warnings, so that a flood cannot fill the
// disk.
func (g *Gate) refuse(addr net.Addr) {
	g.refused++
	if now := time.Now(); now.Sub(g.reported) >= logInterval {
		g.reported = now
		g.log.Warn("connections to the cluster ports are refused, because too many are unauthenticated; "+
			"allow only nodes to reach these ports", "refused", g.refused, "from", addr.String())
	}
}
