package shed

import (
	"context"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// An API describes how a Gate treats the calls of one API.
type API struct {
	Gate     *Gate
	Policies func() *policy.Set
	// Busy returns the error for a refused call.
	Busy func(context.Context) error
	// IsGateway is set if the callers cannot fail closed for single policies.
	IsGateway bool
}

// mayRefuse reports whether req can be left to the caller's fallback.
func (a *API) mayRefuse(req policy.Request) bool {
	if req.Refund || req.Phase == policy.Completion || a.Gate.denied.has(&req) {
		return false
	}
	set := a.Policies()
	if set == nil || req.Limit != nil {
		return true
	}
	if a.IsGateway && set.APIKeys() != nil { // or any key would pass
		return false
	}
	var room [8]*policy.Policy
	for _, p := range appendPolicies(room[:0], set, &req) {
		if p.CostAfter && req.Phase == policy.AnyPhase && req.IsTake() { // it reports usage
			return false
		}
		if a.IsGateway && failsClosed(p) {
			return false
		}
	}
	return true
}

// appendPolicies appends the policies that req names or matches. An invalid request has none.
func appendPolicies(into []*policy.Policy, set *policy.Set, req *policy.Request) []*policy.Policy {
	if req.Policy == "" {
		into, _ = set.Match(req, into)
	} else if p, err := set.Policy(req.Policy); err == nil {
		into = append(into, p)
	}
	for i := 0; i < len(into); i++ {
		for _, name := range into[i].With {
			if p, err := set.Policy(name); err == nil && !slices.Contains(into, p) {
				into = append(into, p)
			}
		}
	}
	return into
}

// failsClosed reports whether a limit of p, or of one of its tiers, has on_unreachable: deny.
func failsClosed(p *policy.Policy) bool {
	denies := func(l policy.Limit) bool { return l.OnUnreachable == policy.UnreachableDeny }
	for _, tier := range p.Tiers {
		if slices.ContainsFunc(tier.Limits, denies) {
			return true
		}
	}
	return slices.ContainsFunc(p.Limits, denies)
}

// mayWait reports whether req may wait in a queue. Such a call passes uncounted: its duration says nothing about
// load, and failing open would overrun the backend that the queue protects.
func (a *API) mayWait(req policy.Request) bool {
	return req.MaxWait > 0 && a.Policies().LongestWait(&req) > 0
}

// An Entry is a call that a Gate counts as in flight. The zero Entry is one that it does not count.
type Entry struct {
	gate   *Gate
	checks int
	began  time.Duration
}

// Enter returns the requests of a call that the node has room for, and adds the others to refusals. It never
// refuses the update of a reservation, and a nil API refuses nothing.
func (a *API) Enter(
	ctx context.Context, call door.Call, reqs []policy.Request, refusals *door.Refusals,
) (Entry, []policy.Request) {
	if a == nil || call.IsUpdate() || slices.ContainsFunc(reqs, a.mayWait) {
		return Entry{}, reqs
	}
	if a.Gate.isFull() && ctx.Value(batchKey{}) != batchAdmitted {
		switch mustPass := func(req policy.Request) bool { return !a.mayRefuse(req) }; {
		case call == door.Batch && slices.ContainsFunc(reqs, a.mayRefuse):
			reqs = refusals.Refuse(reqs, a.mayRefuse, a.refuse(ctx))
		case call == door.Reserve && !a.Gate.denied.has(&reqs[0]), !slices.ContainsFunc(reqs, mustPass):
			reqs = refusals.Refuse(reqs, nil, a.refuse(ctx))
		}
	}
	if len(reqs) == 0 {
		return Entry{}, nil
	}
	return Entry{a.Gate, len(reqs), a.Gate.enter(len(reqs))}, reqs
}

func (a *API) refuse(ctx context.Context) policy.Result {
	a.Gate.countRefusal()
	if ctx.Value(batchKey{}) == batchScreened { // released clients would send each check again, alone
		return policy.Result{Err: ErrBusyFinal}
	}
	return policy.Result{Err: a.Busy(ctx)}
}

// Record notes which of the requests were denied, while the Gate may need to know.
func (e Entry) Record(reqs []policy.Request, results []policy.Result) {
	if e.gate == nil || !e.gate.starved.Load() && e.gate.limit.Load() == 0 {
		return
	}
	for i := range results {
		if d := &results[i].Decision; results[i].Err == nil && !d.Degraded {
			e.gate.denied.record(&reqs[i], d.Allowed)
		}
	}
}

// Leave ends the call.
func (e Entry) Leave(ctx context.Context) {
	if e.gate != nil {
		e.gate.leave(ctx, e.checks, e.began)
	}
}
