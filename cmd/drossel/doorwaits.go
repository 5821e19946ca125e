package main

import (
	"context"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/callers"
	"github.com/drossel-dev/drossel/transport/door"
)

// policySource is a node. Doors ask it which requests may wait (door.QueuesOf).
type policySource interface{ Policies() *policy.Set }

type limiterWithPolicies struct {
	door.Limiter
	policySource
}

type reservationsWithPolicies struct {
	door.Reservations
	policySource
}

// waitingRoom has the calls that may wait in queues. They last long, so they have shares apart from those of other checks. A call that finds no
// room is decided without waiting: after an error many callers would let the request pass.
type waitingRoom struct {
	queues      door.Queues
	checks      *callers.Pool
	connections *callers.Pool // over HTTP, where a waiting call holds a connection
}

// newWaitingRoom returns one in which a caller holds at most half of the connections that he may have.
func newWaitingRoom(connections int64) waitingRoom {
	return waitingRoom{checks: callers.NewPool(maxChecks), connections: callers.NewPool(max(1, connections/2))}
}

// mayWait says whether a request has a queue and would stand in it.
func (w *waitingRoom) mayWait(req policy.Request) bool { return w.queues.LongestWait(&req) > 0 }

// enter takes room for a call with n checks, and returns what gives it back; nil if there is none.
func (w *waitingRoom) enter(ctx context.Context, n int64) (leave func()) {
	c, _, err := callerOf(ctx)
	switch {
	case err != nil:
		return nil
	case c == nil:
		return func() {}
	case !w.checks.Take(&c.Waits, n):
		return nil
	case ctx.Value(connectedKey{}) == nil:
		return func() { w.checks.Give(&c.Waits, n) }
	case !w.connections.Take(&c.WaitingConnections, 1):
		w.checks.Give(&c.Waits, n)
		return nil
	}
	return func() {
		w.checks.Give(&c.Waits, n)
		w.connections.Give(&c.WaitingConnections, 1)
	}
}

// withoutWaiting returns a copy of the requests in which none waits.
func withoutWaiting(reqs []policy.Request) []policy.Request {
	reqs = slices.Clone(reqs)
	for i := range reqs {
		reqs[i].MaxWait = 0
	}
	return reqs
}
