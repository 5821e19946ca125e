package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/peer"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/callers"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
)

// What all callers of a node have together. Package callers says how much of it one may have.
const (
	// maxConnections are at the doors, if the system allows the process so many files.
	maxConnections = 1 << 16
	// adminConnections are at --admin, whatever is at the others.
	adminConnections = 1 << 10
	// maxChecks are being decided at a time. A node that is asked a million a second, and waits 12 ms for each, has 12,000.
	maxChecks = 1 << 18
)

// shares are what the callers of a node have of it.
type shares struct {
	tokens              callers.Tokens
	connections, checks *callers.Pool
	door, admin         *callers.Door
	room                waitingRoom
}

// newShares returns those of a node that may have so many connections, or the default for 0.
func newShares(connections int64, log *slog.Logger) *shares {
	if connections == 0 {
		connections = maxConnections
		if files := openFiles(); files > 0 { // the rest is for other nodes, and for what is on disk
			connections = min(connections, files-files/4)
		}
	}
	s := &shares{connections: callers.NewPool(connections), checks: callers.NewPool(maxChecks), room: newWaitingRoom(connections)}
	s.door = callers.NewDoor(s.connections, log)
	s.admin = callers.NewDoor(callers.NewPool(adminConnections), log)
	return s
}

// over returns the listener of a flag, which refuses callers who have too many connections.
func (s *shares) over(flag string, l net.Listener) net.Listener {
	if flag == "--admin" {
		return s.admin.Over(l)
	}
	return s.door.Over(l)
}

// Keys of what the context of a call has.
type (
	connectedKey struct{} // the net.Addr at the other end of a connection of HTTP
	tokenKey     struct{} // a tokenCaller
)

// tokenCaller is who has shown a token.
type tokenCaller struct {
	*callers.Caller
	crowded bool // he has too many connections, and this is one of those
}

// withCallers has a server of HTTP know who is at the other end of each connection.
func withCallers(s *http.Server) {
	before := s.ConnContext
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if before != nil {
			ctx = before(ctx, c)
		}
		return context.WithValue(ctx, connectedKey{}, c.RemoteAddr())
	}
}

// addressOf returns the other end of the connection that a call came on, or nil.
func addressOf(ctx context.Context) net.Addr {
	if p, ok := peer.FromContext(ctx); ok { // of gRPC
		return p.Addr
	}
	addr, _ := ctx.Value(connectedKey{}).(net.Addr)
	return addr
}

// hook returns the hook of a door by which connections and checks of callers with a token count for that, and not for their address.
func (s *shares) hook(next door.Authenticate) door.Authenticate {
	return func(ctx context.Context, c *door.Caller) (context.Context, error) {
		ctx, err := next(ctx, c)
		if err != nil {
			return nil, err
		}
		if token, ok := access.TokenOf(ctx); ok {
			who := s.tokens.Caller(token)
			ctx = context.WithValue(ctx, tokenKey{}, tokenCaller{who, !callers.CountFor(addressOf(ctx), who)})
		}
		return ctx, nil
	}
}

// callerOf returns who asks, or nil. The error is for what he must not ask, and busy for what he asks beyond his share.
func callerOf(ctx context.Context) (c *callers.Caller, busy, err error) {
	if t, ok := ctx.Value(tokenKey{}).(tokenCaller); ok {
		if t.crowded {
			err = errCrowded
		}
		return t.Caller, errBusyToken, err
	}
	return callers.Of(addressOf(ctx)), errBusy, nil
}

// limiter returns lim for callers who do not wait for too many checks already.
func (s *shares) limiter(lim door.Limiter) door.Limiter {
	return &sharedLimiter{lim, s.checks, &s.room}
}

type sharedLimiter struct {
	lim  door.Limiter
	pool *callers.Pool
	room *waitingRoom
}

var (
	errBusy      = fmt.Errorf("%w: too many checks from this address are being decided: ask another node, or for fewer at a time", policy.ErrUnavailable)
	errBusyToken = fmt.Errorf("%w: too many checks with this token are being decided: ask another node, or for fewer at a time", policy.ErrUnavailable)
	errCrowded   = fmt.Errorf("%w: there are too many connections with this token: use fewer, or those to other nodes, or give services a token each", policy.ErrUnavailable)
)

// Check implements door.Limiter.
func (l *sharedLimiter) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	if req.MaxWait > 0 && l.room.mayWait(req) {
		if leave := l.room.enter(ctx, 1); leave != nil {
			defer leave()
			return l.lim.Check(ctx, req)
		}
		req.MaxWait = 0
	}
	c, busy, err := callerOf(ctx)
	switch {
	case err != nil:
		return policy.Decision{}, err
	case c == nil:
		return l.lim.Check(ctx, req)
	case !l.pool.Take(&c.Checks, 1):
		return policy.Decision{}, busy
	}
	defer l.pool.Give(&c.Checks, 1)
	return l.lim.Check(ctx, req)
}

// CheckBatch implements door.Limiter.
func (l *sharedLimiter) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	return l.all(ctx, reqs, l.lim.CheckBatch)
}

// CheckTogether implements door.Limiter.
func (l *sharedLimiter) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	return l.all(ctx, reqs, l.lim.CheckTogether)
}

func (l *sharedLimiter) all(ctx context.Context, reqs []policy.Request, check func(context.Context, []policy.Request) []policy.Result) []policy.Result {
	n := int64(len(reqs))
	if slices.ContainsFunc(reqs, l.room.mayWait) {
		if leave := l.room.enter(ctx, n); leave != nil {
			defer leave()
			return check(ctx, reqs)
		}
		reqs = withoutWaiting(reqs)
	}
	c, busy, err := callerOf(ctx)
	if err == nil && c == nil {
		return check(ctx, reqs)
	}
	if err == nil && !l.pool.Take(&c.Checks, n) {
		err = busy
	}
	if err != nil {
		return slices.Repeat([]policy.Result{{Err: err}}, len(reqs))
	}
	defer l.pool.Give(&c.Checks, n)
	return check(ctx, reqs)
}

// metrics are what a scrape shows of the shares.
func (s *shares) metrics() []prometheus.Collector {
	counter := func(name, help string, p *callers.Pool) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 { return float64(p.Refused()) })
	}
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "drossel_door_connections", Help: "Connections that callers have to this node, but for those to --admin.",
		}, func() float64 { return float64(s.connections.Taken()) }),
		counter("drossel_door_connections_refused_total", "Connections that were refused because their callers had too many.", s.connections),
		counter("drossel_door_busy_total", "Calls for checks that were refused because their callers waited for too many already.", s.checks),
	}
}

// wrongConnections says what is wrong with --max-connections.
func (f *serveFlags) wrongConnections() error {
	if f.connections < 0 {
		return fmt.Errorf("--max-connections is %d, want a number of at least 1", f.connections)
	}
	return nil
}
