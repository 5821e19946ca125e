package shed

import (
	"context"
	"slices"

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
func (a *API) mayRefuse(req *policy.Request) bool {
	if req.Refund || req.Phase == policy.Completion || a.Gate.denied.has(req) {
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
	for _, p := range appendPolicies(room[:0], set, req) {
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

func (a *API) lacksRoom(ctx context.Context) bool {
	return a.Gate.isFull() && ctx.Value(batchKey{}) != batchAdmitted
}

func (a *API) refuse(ctx context.Context) error {
	a.Gate.countRefusal()
	if ctx.Value(batchKey{}) == batchScreened { // released clients would send each check again, alone
		return ErrBusyFinal
	}
	return a.Busy(ctx)
}

func (a *API) record(req *policy.Request, d *policy.Decision, err error) {
	if err == nil && !d.Degraded && (a.Gate.starved.Load() || a.Gate.limit.Load() > 0) {
		a.Gate.denied.record(req, d.Allowed)
	}
}

// Limiter returns next behind the Gate.
func (a API) Limiter(next door.Limiter) door.Limiter { return &limiter{a, next} }

type limiter struct {
	API
	next door.Limiter
}

// Check implements door.Limiter.
func (l *limiter) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	if l.mayWait(req) {
		return l.next.Check(ctx, req)
	}
	if l.lacksRoom(ctx) && l.mayRefuse(&req) {
		return policy.Decision{}, l.refuse(ctx)
	}
	defer l.Gate.leave(ctx, 1, l.Gate.enter(1))
	d, err := l.next.Check(ctx, req)
	l.record(&req, &d, err)
	return d, err
}

// CheckBatch implements door.Limiter.
func (l *limiter) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	if slices.ContainsFunc(reqs, l.mayWait) {
		return l.next.CheckBatch(ctx, reqs)
	}
	if !l.lacksRoom(ctx) {
		return l.decide(ctx, reqs, l.next.CheckBatch)
	}
	var kept []policy.Request
	var indexes []int
	for i := range reqs {
		if !l.mayRefuse(&reqs[i]) {
			kept = append(kept, reqs[i])
			indexes = append(indexes, i)
		}
	}
	if len(kept) == len(reqs) {
		return l.decide(ctx, reqs, l.next.CheckBatch)
	}
	results := slices.Repeat([]policy.Result{{Err: l.refuse(ctx)}}, len(reqs))
	if len(kept) > 0 {
		for i, r := range l.decide(ctx, kept, l.next.CheckBatch) {
			results[indexes[i]] = r
		}
	}
	return results
}

// CheckTogether implements door.Limiter.
func (l *limiter) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	if slices.ContainsFunc(reqs, l.mayWait) {
		return l.next.CheckTogether(ctx, reqs)
	}
	if l.lacksRoom(ctx) && !slices.ContainsFunc(reqs, func(req policy.Request) bool { return !l.mayRefuse(&req) }) {
		return slices.Repeat([]policy.Result{{Err: l.refuse(ctx)}}, len(reqs))
	}
	return l.decide(ctx, reqs, l.next.CheckTogether)
}

func (l *limiter) decide(
	ctx context.Context, reqs []policy.Request, check func(context.Context, []policy.Request) []policy.Result,
) []policy.Result {
	defer l.Gate.leave(ctx, len(reqs), l.Gate.enter(len(reqs)))
	results := check(ctx, reqs)
	for i := range results {
		l.record(&reqs[i], &results[i].Decision, results[i].Err)
	}
	return results
}

// Reservations returns next behind the Gate. Only new reservations are refused.
func (a API) Reservations(next door.Reservations) door.Reservations { return &reservations{next, a} }

type reservations struct {
	door.Reservations
	api API
}

// Reserve implements door.Reservations.
func (s *reservations) Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	a := &s.api
	if a.mayWait(r.Request) {
		return s.Reservations.Reserve(ctx, r)
	}
	if a.Gate.isFull() && !a.Gate.denied.has(&r.Request) {
		return policy.Reservation{}, a.refuse(ctx)
	}
	defer a.Gate.leave(ctx, 1, a.Gate.enter(1))
	made, err := s.Reservations.Reserve(ctx, r)
	a.record(&r.Request, &made.Decision, err)
	return made, err
}
