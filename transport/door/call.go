package door

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Limiter decides the checks that listeners receive. A node implements it.
type Limiter interface {
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
	CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result
	CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result
}

// A Pauser pauses keys, as a node does. It must be safe for concurrent use.
type Pauser interface {
	// Pause denies the key of req for at least d, and returns the rest of its pause. Errors that are the
	// caller's fault wrap a sentinel of package policy.
	Pause(ctx context.Context, req policy.Request, d time.Duration) (time.Duration, error)
}

// A Resetter clears the usage of keys, as a node does. It must be safe for concurrent use.
type Resetter interface {
	// Reset clears the usage of the key that req names. Errors that are the caller's fault wrap a
	// sentinel of package policy.
	Reset(ctx context.Context, req policy.ResetRequest) (policy.ResetResult, error)
}

// A Call is a method of Limiter or Reservations. Its value names its span in a trace.
type Call string

// The calls. The last four update an existing reservation.
const (
	Check    Call = "drossel.check"
	Batch    Call = "drossel.check_batch"
	Together Call = "drossel.check_together"
	Reserve  Call = "drossel.reserve"
	Begin    Call = "drossel.begin"
	Extend   Call = "drossel.extend"
	Settle   Call = "drossel.settle"
	Cancel   Call = "drossel.cancel"
)

// IsUpdate reports whether c concerns an existing reservation, and so a request that was already admitted.
func (c Call) IsUpdate() bool { return c == Begin || c == Extend || c == Settle || c == Cancel }

// Refusals holds the results for the requests of one call that do not reach the node. The zero value has
// none, and allocates only at the first.
type Refusals struct {
	results []policy.Result // one for each request of the call
	pending []int           // the positions of those that are not refused
}

// Refuse gives result to the pending requests that isRefused selects, or to all if that is nil. It returns
// the requests that are still pending.
func (r *Refusals) Refuse(
	pending []policy.Request, isRefused func(policy.Request) bool, result policy.Result,
) []policy.Request {
	if r.results == nil {
		r.results, r.pending = make([]policy.Result, len(pending)), make([]int, len(pending))
		for i := range r.pending {
			r.pending[i] = i
		}
	}
	var rest []policy.Request
	for i, req := range pending {
		if isRefused == nil || isRefused(req) {
			r.results[r.pending[i]] = result
		} else {
			r.pending[len(rest)], rest = r.pending[i], append(rest, req)
		}
	}
	return rest
}

// Merge returns the results of all requests, given those of the pending ones.
func (r *Refusals) Merge(decided []policy.Result) []policy.Result {
	if r.results == nil {
		return decided
	}
	for i := range decided {
		r.results[r.pending[i]] = decided[i]
	}
	return r.results
}
