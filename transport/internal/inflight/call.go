package inflight

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Checker decides.
type Checker interface {
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
}

// Reserver is a Checker that makes reservations as well: a node, and its clients.
type Reserver interface {
	Checker
	Limiter
	Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error)
	Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error)
}

// hasPolicies is implemented by a node. A client of nodes does not know their policies.
type hasPolicies interface{ Policies() *policy.Set }

// Guard finds the requests that limits in flight count.
type Guard struct {
	lim      Checker
	reserver Reserver    // the same; nil if it makes no reservations
	policies hasPolicies // the same; nil if it does not tell them
	all      bool
}

// ErrNoReserver is the error of a Checker that can't count what is in flight.
var ErrNoReserver = errors.New("InFlight needs a Checker that makes reservations, as a node and a client of nodes do")

// NewGuard returns the Guard of a Checker. all says that all requests are counted; otherwise those are whose policies say so, if lim tells these.
func NewGuard(lim Checker, all bool) (*Guard, error) {
	g := &Guard{lim: &punctual{lim}, all: all}
	g.reserver, _ = lim.(Reserver)
	if g.policies, _ = lim.(hasPolicies); g.policies != nil {
		g.lim = knowing{g.lim, g.policies}
	}
	if all && g.reserver == nil {
		return nil, ErrNoReserver
	}
	return g, nil
}

// For returns who decides a request. If a limit in flight counts it, that is the call, which is nil otherwise. All methods of a nil Call do nothing.
// Either denies a request whose turn at a pacer would come after the deadline of its context.
func (g *Guard) For(req *policy.Request) (Checker, *Call) {
	if g.reserver == nil || req.CheckOnly || !g.all && (g.policies == nil || !g.policies.Policies().CountsInFlight(req)) {
		return g.lim, nil
	}
	c := &Call{at: g.reserver}
	if g.policies != nil {
		return knowing{c, g.policies}, c
	}
	return c, c
}

// Plain returns the Checker that For returns for requests which take no slot.
func (g *Guard) Plain() Checker { return g.lim }

// knowing adds the policies of a limiter to a Checker that asks it.
type knowing struct {
	Checker
	hasPolicies
}

// Call is a request that limits in flight count from when it is admitted until End.
type Call struct {
	at    Reserver
	costs map[string]int64
	made  policy.Reservation
	place *Place
	end   context.CancelCauseFunc

	outer   *Call                                 // of a middleware or interceptor further out; nil if there is none
	outcome func(context.Context) context.Context // marks the settlement; nil after a success
	excused atomic.Bool
}

// Check reserves for the request, and returns the decision.
func (c *Call) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	r, err := c.at.Reserve(ctx, policy.ReserveRequest{Request: req, Begin: true, Life: Life})
	switch {
	case err != nil:
	case r.DenyIfLate(ctx, time.Now):
		c.returnTurn(ctx, r.ID)
	case r.Allowed:
		c.made, c.costs = r, req.Costs
	}
	return r.Decision, err
}

// ErrLost is why the context of a request has ended that does not count as in flight any more.
var ErrLost = errors.New("the request does not count as in flight any more, and another may have its place")

// Begin returns the context for the request. It ends when the request has lost its place.
func (c *Call) Begin(ctx context.Context) context.Context {
	if c == nil || c.made.ID == "" {
		return ctx
	}
	c.outer, _ = ctx.Value(callKey{}).(*Call)
	ctx, c.end = context.WithCancelCause(context.WithValue(ctx, callKey{}, c))
	c.place = Keep(c.at, &c.made, func() {
		Excuse(ctx)
		c.end(ErrLost)
	})
	return ctx
}

const (
	// settleFor is how long the end of a request may take to be told. After that its place ends by itself.
	settleFor = 5 * time.Second
	// waitToSettle is how long a request waits for that, so that the next one of the same caller finds the place free.
	waitToSettle = 100 * time.Millisecond
)

// End says that the request has ended, and that it has used what it said that it costs. ctx may have ended.
func (c *Call) End(ctx context.Context) {
	if c == nil || c.made.ID == "" {
		return
	}
	id := c.made.ID
	if c.place != nil {
		id = c.place.End()
		c.end(nil)
	}
	used := make(map[string]int64, len(c.made.Costs))
	for unit := range c.made.Costs {
		if unit != policy.Requests { // what it does not bring costs nothing, as with a check
			used[unit] = c.costs[unit]
		}
	}
	if c.outcome != nil && !c.excused.Load() {
		ctx = c.outcome(ctx)
	}
	settled := make(chan struct{})
	go func() {
		defer close(settled)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleFor)
		defer cancel()
		_, _ = c.at.Settle(ctx, id, used) // if it fails, the place ends by itself, and what was reserved counts
	}()
	select {
	case <-settled:
	case <-time.After(waitToSettle):
	}
}
