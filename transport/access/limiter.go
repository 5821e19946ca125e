package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

type callerKey struct{}

// caller is what the Guard passes to Limiter, through the context, about a restricted or rejected
// caller.
type caller struct {
	entry   *entry // the caller's token
	refused error  // if non-nil, all of the caller's checks fail with it
	guard   *Guard
	call    *door.Caller
}

// Limiter wraps next so that callers admitted by a Guard are restricted to the policies and rate
// limits of their access tokens. rates enforces those rate limits. It should be the node itself, so
// that they apply across the cluster.
//
// Checks beyond a token's rate are denied instead of failing with an error. Many callers fail open,
// so an error would let anyone who floods such a caller disable all its limits.
func Limiter(next, rates door.Limiter) door.Limiter { return limiter{next, rates} }

type limiter struct{ next, rates door.Limiter }

// ratePolicy is the policy name under which the checks of access tokens are counted. Callers may
// not use it, or they could refund their own token's usage.
const ratePolicy = "(token)"

var errReserved = fmt.Errorf("%w: the policy %s is reserved for access tokens", policy.ErrInvalid, ratePolicy)

// Check implements door.Limiter.
func (l limiter) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	if req.Policy == ratePolicy {
		return policy.Decision{}, errReserved
	}
	if c, ok := ctx.Value(callerKey{}).(*caller); ok {
		if rejection := l.enforce(ctx, c, []policy.Request{req}); rejection != nil {
			return rejection.Decision, rejection.Err
		}
	}
	if l.refundsByID(req) {
		return policy.Decision{}, errRefundByID
	}
	return l.next.Check(ctx, req)
}

// CheckBatch implements door.Limiter.
func (l limiter) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	return l.checkAll(ctx, reqs, l.checkPermitted)
}

// CheckTogether implements door.Limiter.
func (l limiter) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	if slices.ContainsFunc(reqs, l.refundsByID) {
		return slices.Repeat([]policy.Result{{Err: errRefundByID}}, len(reqs))
	}
	return l.checkAll(ctx, reqs, l.next.CheckTogether)
}

// checkAll passes reqs to check if the caller's token permits all of them. Otherwise every request
// gets the same rejection, because they all come from the same caller.
func (l limiter) checkAll(
	ctx context.Context, reqs []policy.Request, check func(context.Context, []policy.Request) []policy.Result,
) []policy.Result {
	if slices.ContainsFunc(reqs, func(r policy.Request) bool { return r.Policy == ratePolicy }) {
		return slices.Repeat([]policy.Result{{Err: errReserved}}, len(reqs))
	}
	if c, ok := ctx.Value(callerKey{}).(*caller); ok && len(reqs) > 0 {
		if rejection := l.enforce(ctx, c, reqs); rejection != nil {
			return slices.Repeat([]policy.Result{*rejection}, len(reqs))
		}
	}
	return check(ctx, reqs)
}

// enforce returns the result for reqs if the caller's token does not permit them, or else nil.
func (l limiter) enforce(ctx context.Context, c *caller, reqs []policy.Request) *policy.Result {
	if c.refused != nil {
		return &policy.Result{Err: c.refused}
	}
	for i := range reqs {
		if err := c.entry.covers(reqs[i].Policy); err != nil {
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

// covers returns an error unless the token may be used with the named policy.
func (e *entry) covers(name string) error {
	switch {
	case len(e.Policies) == 0:
		return nil
	case name == "":
		return fmt.Errorf("%w: access token %q is limited to certain policies: name one of them: %s",
			door.ErrForbidden, e.Name, strings.Join(e.Policies, ", "))
	case !slices.ContainsFunc(e.Policies, func(pattern string) bool { return policy.Matches(pattern, name) }):
		return fmt.Errorf("%w: access token %q is not valid for policy %.100q, only for %s",
			door.ErrForbidden, e.Name, name, strings.Join(e.Policies, ", "))
	}
	return nil
}
