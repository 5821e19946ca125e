package server

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/shed"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/tracing"
)

// A decider is what a listener needs of a node.
type decider interface {
	door.Limiter
	door.Reservations
}

// A listener is the node as one API sees it. Each call passes admit, the node and finish, whether it has come
// by HTTP, gRPC or a stream.
type listener struct {
	node     decider
	tracer   *tracing.Tracer // nil if tracing is off
	counts   *door.Counts
	shares   *shares
	overload *shed.API   // nil if the API sheds no load
	observe  func(error) // gets the result of each single check; may be nil
}

// listener returns the listener of the named API, or nil if that is disabled.
func (ls *listeners) listener(name string, n decider) *listener {
	if ls.counts[name] == nil {
		return nil
	}
	l := &listener{node: n, tracer: ls.traces.Tracer(name), counts: ls.counts[name], shares: ls.shares}
	if name != door.LLM { // its callers have no fallback
		l.overload = ls.shedding(name)
	}
	if name == door.Auth {
		l.observe = ls.gateways.AuthObserver()
	}
	return l
}

// Unwrap lets the APIs find the node's policies.
func (l *listener) Unwrap() any { return l.node }

// A call is the state of one call between admit and finish. It does not hold the requests, because they would
// escape to the heap along with the context.
type call struct {
	kind      door.Call
	ctx       context.Context
	span      tracing.Span
	refusals  door.Refusals
	permitted int // how many requests the access token permits. Only those are counted
	start     time.Duration
	share     share
	load      shed.Entry
}

// admit returns the requests that the node is to decide. The order of its steps matters: a trace shows every
// refusal, the metrics omit callers who have no right to ask, and a caller beyond their share is refused
// before their load can get others shed. The caller defers release, and calls finish.
func (l *listener) admit(ctx context.Context, kind door.Call, reqs []policy.Request) (c call, _ []policy.Request) {
	c.kind = kind
	c.ctx, c.span = l.tracer.Start(ctx, string(kind))
	if reqs = access.Enforce(c.ctx, l.node, kind, reqs, &c.refusals); len(reqs) == 0 {
		return c, nil
	}
	c.permitted, c.start = len(reqs), door.Uptime()
	var err error
	if c.share, reqs, err = l.shares.take(c.ctx, reqs); err != nil {
		return c, c.refusals.Refuse(reqs, nil, policy.Result{Err: err})
	}
	c.load, reqs = l.overload.Enter(c.ctx, kind, reqs, &c.refusals)
	return c, reqs
}

// release returns what admit has taken, also after a panic.
func (l *listener) release(c *call) {
	c.load.Leave(c.ctx)
	l.shares.release(c.share)
}

// finish records the node's results for the admitted requests, and returns the results of all requests.
func (l *listener) finish(c *call, admitted []policy.Request, decided []policy.Result) []policy.Result {
	c.load.Record(admitted, decided)
	if c.permitted > 0 {
		l.counts.Record(c.ctx, c.kind, c.start, admitted, decided, c.permitted-len(admitted))
	}
	results := c.refusals.Merge(decided)
	c.span.End(c.ctx, results)
	return results
}

// Check implements door.Limiter. It is serveOne without the indirect calls.
func (l *listener) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	c, admitted := l.admit(ctx, door.Check, []policy.Request{req})
	defer l.release(&c)
	var decided [1]policy.Result
	if len(admitted) > 0 {
		decided[0].Decision, decided[0].Err = l.node.Check(c.ctx, admitted[0])
	}
	result := &l.finish(&c, admitted, decided[:len(admitted)])[0]
	if l.observe != nil {
		l.observe(result.Err)
	}
	return result.Decision, result.Err
}

// CheckBatch implements door.Limiter.
func (l *listener) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	return l.serveMany(ctx, door.Batch, reqs, l.node.CheckBatch)
}

// CheckTogether implements door.Limiter.
func (l *listener) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	return l.serveMany(ctx, door.Together, reqs, l.node.CheckTogether)
}

func (l *listener) serveMany(
	ctx context.Context, kind door.Call, reqs []policy.Request, decide func(context.Context, []policy.Request) []policy.Result,
) []policy.Result {
	c, admitted := l.admit(ctx, kind, reqs)
	defer l.release(&c)
	var decided []policy.Result
	if len(admitted) > 0 {
		decided = decide(c.ctx, admitted)
	}
	return l.finish(&c, admitted, decided)
}

// serveOne serves a call of door.Reservations. It may clear the MaxWait of req before it calls do.
// An update has an empty request, and counts as one check.
func (l *listener) serveOne(
	ctx context.Context, kind door.Call, req *policy.Request, do func(context.Context) (policy.Reservation, error),
) (r policy.Reservation, err error) {
	c, admitted := l.admit(ctx, kind, []policy.Request{*req})
	defer l.release(&c)
	if len(admitted) > 0 {
		req.MaxWait = admitted[0].MaxWait
		r, err = do(c.ctx)
	}
	result := &l.finish(&c, admitted, []policy.Result{{Decision: r.Decision, Err: err}}[:len(admitted)])[0]
	r.Decision = result.Decision
	return r, result.Err
}

// Reserve implements door.Reservations.
func (l *listener) Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	return l.serveOne(ctx, door.Reserve, &r.Request, func(ctx context.Context) (policy.Reservation, error) {
		return l.node.Reserve(ctx, r)
	})
}

// Begin implements door.Reservations.
func (l *listener) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	return l.serveOne(ctx, door.Begin, new(policy.Request), func(ctx context.Context) (policy.Reservation, error) {
		return l.node.Begin(ctx, id)
	})
}

// Extend implements door.Reservations.
func (l *listener) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	return l.serveOne(ctx, door.Extend, new(policy.Request), func(ctx context.Context) (policy.Reservation, error) {
		return l.node.Extend(ctx, id, to)
	})
}

// Settle implements door.Reservations.
func (l *listener) Settle(ctx context.Context, id string, used map[string]int64) (s policy.Settlement, err error) {
	_, err = l.serveOne(ctx, door.Settle, new(policy.Request), func(ctx context.Context) (policy.Reservation, error) {
		s, err = l.node.Settle(ctx, id, used)
		return policy.Reservation{}, err
	})
	return s, err
}

// Cancel implements door.Reservations.
func (l *listener) Cancel(ctx context.Context, id string) error {
	_, err := l.serveOne(ctx, door.Cancel, new(policy.Request), func(ctx context.Context) (policy.Reservation, error) {
		return policy.Reservation{}, l.node.Cancel(ctx, id)
	})
	return err
}
