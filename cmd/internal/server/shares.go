package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/peer"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/callers"
	"github.com/drossel-dev/drossel/cmd/internal/shed"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
)

// These constants are the totals for all callers of a node. Package callers decides how much of a
// total one caller may use.
const (
	// maxConnections is the default for client connections, if the open file limit allows it.
	maxConnections = 1 << 16
	// adminConnections is the limit on --admin, independent of the other listeners.
	adminConnections = 1 << 10
	// maxChecks bounds concurrent checks. A node that receives a million checks a second and waits
	// 250 ms for each has 250,000 in flight.
	maxChecks = 1 << 18
)

// shares divides a node's connections and concurrent checks fairly among its callers.
type shares struct {
	tokens              callers.Tokens
	connections, checks *callers.Pool
	clients, admin      *callers.Gate
	waiting             waitingShares
	overload            *shed.Gate
}

// newShares returns the shares of a node that accepts the given number of connections. Zero selects
// the default. deadline is the value of --deadline, which tells how long HTTP callers wait.
func newShares(connections int64, deadline time.Duration, log *slog.Logger) *shares {
	if connections == 0 {
		connections = maxConnections
		if files := openFileLimit(); files > 0 { // leave a quarter for peers and files on disk
			connections = min(connections, files-files/4)
		}
	}
	s := &shares{
		connections: callers.NewPool(connections),
		checks:      callers.NewPool(maxChecks),
		waiting:     newWaitingShares(connections),
		overload:    shed.NewGate(deadline, log),
	}
	s.clients = callers.NewGate(s.connections, log)
	s.admin = callers.NewGate(callers.NewPool(adminConnections), log)
	return s
}

// limitConnections wraps the listener of a flag so that it refuses callers with too many
// connections.
func (s *shares) limitConnections(flag string, l net.Listener) net.Listener {
	if flag == "--admin" {
		return s.admin.Wrap(l)
	}
	return s.clients.Wrap(l)
}

func (s *shares) metrics() []prometheus.Collector {
	counter := func(name, help string, refused func() uint64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help},
			func() float64 { return float64(refused()) })
	}
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "drossel_door_connections",
			Help: "Open client connections to this node, excluding those to --admin.",
		}, func() float64 { return float64(s.connections.Taken()) }),
		counter("drossel_door_connections_refused_total",
			"Connections that were refused because their callers had too many.", s.connections.Refused),
		counter("drossel_door_busy_total",
			"Calls that were refused because their callers had too many checks in flight, or the node was overloaded.",
			func() uint64 { return s.checks.Refused() + s.overload.Refused() }),
	}
}

// Context keys of a call.
type (
	remoteAddrKey struct{} // the net.Addr of an HTTP or Redis client
	tokenKey      struct{} // a tokenCaller
)

// A tokenCaller is a caller identified by an access token.
type tokenCaller struct {
	*callers.Caller
	overLimit bool // this connection exceeds the token's share
}

// withRemoteAddr records the remote address of c in ctx. It is a ConnContext function.
func withRemoteAddr(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, remoteAddrKey{}, c.RemoteAddr())
}

// trackRemoteAddrs makes s record the remote address of each connection in its context.
func trackRemoteAddrs(s *http.Server) {
	previous := s.ConnContext
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if previous != nil {
			ctx = previous(ctx, c)
		}
		return withRemoteAddr(ctx, c)
	}
}

// remoteAddr returns the remote address of the connection that carries a call, or nil.
func remoteAddr(ctx context.Context) net.Addr {
	if p, ok := peer.FromContext(ctx); ok { // a gRPC call
		return p.Addr
	}
	addr, _ := ctx.Value(remoteAddrKey{}).(net.Addr)
	return addr
}

// hook wraps next so that connections and checks with an access token are attributed to the token
// instead of the remote address.
func (s *shares) hook(next door.Authenticate) door.Authenticate {
	return func(ctx context.Context, c *door.Caller) (context.Context, error) {
		ctx, err := next(ctx, c)
		if err != nil {
			return nil, err
		}
		if token, ok := access.TokenOf(ctx); ok {
			caller := s.tokens.Caller(token)
			ctx = context.WithValue(ctx, tokenKey{}, tokenCaller{caller, !callers.ChargeTo(remoteAddr(ctx), caller)})
		}
		return ctx, nil
	}
}

var (
	errBusy = fmt.Errorf("%w: %w from this address are in flight: use another node, or send "+
		"fewer at a time", policy.ErrUnavailable, door.ErrOverloaded)
	errBusyToken = fmt.Errorf("%w: %w with this token are in flight: use another node, or send "+
		"fewer at a time", policy.ErrUnavailable, door.ErrOverloaded)
	errTooManyConnections = fmt.Errorf("%w: there are too many connections with this token: use fewer, spread them "+
		"over other nodes, or give each service its own token", policy.ErrUnavailable)
)

// callerOf returns the caller of a call, or nil if it is not tracked. If err is non-nil, the call
// must be rejected with it. busy is the error to return if the caller exceeds their share of
// checks.
func callerOf(ctx context.Context) (c *callers.Caller, busy, err error) {
	if t, ok := ctx.Value(tokenKey{}).(tokenCaller); ok {
		if t.overLimit {
			err = errTooManyConnections
		}
		return t.Caller, errBusyToken, err
	}
	return callers.Of(remoteAddr(ctx)), errBusy, nil
}

// A share is what one call holds of its caller's shares: concurrent checks, or a place among waiting calls.
type share struct {
	caller *callers.Caller
	checks int64
	leave  func()
}

// take takes the share of a call, or fails if its caller has too many checks in flight. It returns reqs, or a
// copy in which none waits if the caller has too many that do.
func (s *shares) take(ctx context.Context, reqs []policy.Request) (share, []policy.Request, error) {
	n := int64(len(reqs))
	if slices.ContainsFunc(reqs, s.waiting.mayWait) {
		if leave := s.waiting.enter(ctx, n); leave != nil {
			return share{leave: leave}, reqs, nil
		}
		reqs = slices.Clone(reqs)
		for i := range reqs {
			reqs[i].MaxWait = 0
		}
	}
	c, busy, err := callerOf(ctx)
	if err != nil {
		return share{}, reqs, err
	}
	if c != nil && !s.checks.Take(&c.Checks, n) {
		return share{}, reqs, busy
	}
	return share{caller: c, checks: n}, reqs, nil
}

func (s *shares) release(held share) {
	if held.leave != nil {
		held.leave()
	} else if held.caller != nil {
		s.checks.Release(&held.caller.Checks, held.checks)
	}
}

// waitingShares limits the calls that may wait in queues. Such calls last long, so their shares are
// separate from those of other checks. A call over the limit is decided without waiting instead of
// being rejected, because many callers fail open on an error.
type waitingShares struct {
	queues      door.Queues
	checks      *callers.Pool
	connections *callers.Pool // for HTTP, where a waiting call occupies a connection
}

// newWaitingShares returns shares in which waiting calls hold at most half of the connections that
// their caller may have.
func newWaitingShares(connections int64) waitingShares {
	return waitingShares{checks: callers.NewPool(maxChecks), connections: callers.NewPool(max(1, connections/2))}
}

// mayWait reports whether req has a queue and is willing to wait in it.
func (w *waitingShares) mayWait(req policy.Request) bool { return w.queues.LongestWait(&req) > 0 }

// enter admits a waiting call of n checks and returns a function that releases its slots. It
// returns nil if the call may not wait.
func (w *waitingShares) enter(ctx context.Context, n int64) (leave func()) {
	c, _, err := callerOf(ctx)
	switch {
	case err != nil:
		return nil
	case c == nil:
		return func() {}
	case !w.checks.Take(&c.Waits, n):
		return nil
	case ctx.Value(remoteAddrKey{}) == nil:
		return func() { w.checks.Release(&c.Waits, n) }
	case !w.connections.Take(&c.WaitingConnections, 1):
		w.checks.Release(&c.Waits, n)
		return nil
	}
	return func() {
		w.checks.Release(&c.Waits, n)
		w.connections.Release(&c.WaitingConnections, 1)
	}
}
