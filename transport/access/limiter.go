package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/internal/backend"
)

type callerKey struct{}

// caller is what the Guard passes to Enforce, through the context, about a restricted or rejected
// caller.
type caller struct {
	entry   *entry // the caller's token
	refused error  // if non-nil, all of the caller's checks fail with it
	guard   *Guard
	call    *door.Caller
}

// ratePolicy is the policy name under which the checks of access tokens are counted. Callers may
// not use it, or they could refund their own token's usage.
const ratePolicy = "(token)"

var errReserved = fmt.Errorf("%w: the policy %s is reserved for access tokens", policy.ErrInvalid, ratePolicy)

// Enforce restricts a caller whom a Guard has admitted to the policies and the rate limit of their access
// token. It returns the requests that they may make, and adds the others to refusals. n counts the rate limit.
// It should be the node itself, so that the limit applies across the cluster.
//
// Checks beyond a token's rate are denied instead of failing with an error. Many callers fail open,
// so an error would let anyone who floods such a caller disable all its limits.
func Enforce(
	ctx context.Context, n door.Limiter, call door.Call, reqs []policy.Request, refusals *door.Refusals,
) []policy.Request {
	if call.IsUpdate() || len(reqs) == 0 { // an update needs the ID of a reservation, which was permitted
		return reqs
	}
	l := limiter{n}
	if rejection := l.enforce(ctx, reqs); rejection != nil { // all requests come from the same caller
		return refusals.Refuse(reqs, nil, *rejection)
	}
	switch {
	case !slices.ContainsFunc(reqs, l.refundsByID):
		return reqs
	case call == door.Batch:
		return refusals.Refuse(reqs, l.refundsByID, policy.Result{Err: errRefundByID})
	}
	return refusals.Refuse(reqs, nil, policy.Result{Err: errRefundByID})
}

// A limiter enforces access tokens, and counts their rate limits in rates.
type limiter struct{ rates door.Limiter }

func (l limiter) policies() *policy.Set { return backend.Of(l.rates).Policies() }

// enforce returns the result for reqs if the caller's token does not permit them, or else nil.
func (l limiter) enforce(ctx context.Context, reqs []policy.Request) *policy.Result {
	if slices.ContainsFunc(reqs, func(r policy.Request) bool { return r.Policy == ratePolicy }) {
		return &policy.Result{Err: errReserved}
	}
	c, isRestricted := ctx.Value(callerKey{}).(*caller)
	if !isRestricted {
		return nil
	}
	if c.refused != nil {
		return &policy.Result{Err: c.refused}
	}
	for i := range reqs {
		if err := c.entry.covers(l.policies, reqs[i].Policy); err != nil {
			c.guard.recordRejection(c.call, err)
			return &policy.Result{Err: err}
		}
	}
	if c.entry.limit == nil {
		return nil
	}
	return l.charge(ctx, c, int64(len(reqs)))
}

// charge consumes n checks from the token's rate limit, or the whole burst if n exceeds it. It
// returns the denial, or nil if the checks are allowed.
func (l limiter) charge(ctx context.Context, c *caller, n int64) *policy.Result {
	e := c.entry
	d, err := l.rates.Check(ctx, policy.Request{
		Policy: ratePolicy, Key: e.Hash.String(), Limit: e.limit, Cost: min(n, e.limit.Burst),
	})
	if err != nil || d.Allowed { // fail open if the rate limit cannot be checked
		return nil
	}
	c.guard.recordRejection(c.call, fmt.Errorf("access token %q exceeds its rate limit of %s", e.Name, e.Rate))
	d.LimitName = "token"
	return &policy.Result{Decision: d}
}

// covers returns an error unless the token may be used with the named policy. A renamed policy
// matches by either of its names.
func (e *entry) covers(policies func() *policy.Set, name string) error {
	lists := func(name string) bool {
		return slices.ContainsFunc(e.Policies, func(pattern string) bool { return policy.Matches(pattern, name) })
	}
	switch {
	case len(e.Policies) == 0:
		return nil
	case name == "":
		return fmt.Errorf("%w: access token %q is limited to certain policies: name one of them: %s",
			door.ErrForbidden, e.Name, strings.Join(e.Policies, ", "))
	case lists(name):
		return nil
	}
	if p, err := policies().Policy(name); err != nil || !lists(p.Name) && !lists(p.StoredName()) {
		return fmt.Errorf("%w: access token %q is not valid for policy %.100q, only for %s",
			door.ErrForbidden, e.Name, name, strings.Join(e.Policies, ", "))
	}
	return nil
}
