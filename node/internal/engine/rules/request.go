package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// MaxAgo is longer than any window.
const MaxAgo = 400 * 24 * time.Hour

// CheckRefund returns an error if the refund fields of req are invalid.
func CheckRefund(req *policy.Request) error {
	switch {
	case req.CheckOnly && req.Refund:
		return fmt.Errorf("%w: CheckOnly and Refund cannot be combined", policy.ErrInvalid)
	case req.Ago != 0 && (req.Ago < 0 || !req.Refund):
		return fmt.Errorf("%w: Ago is %v: want how long ago the cost of a Refund was charged",
			policy.ErrInvalid, req.Ago)
	}
	return nil
}

// LookAfter returns the costs with which to pre-check a request that is charged afterwards. Each
// applicable limit must have at least one token left, whatever the request's cost.
func (p *Plan) LookAfter(req *policy.Request, cost int64, each []int64) (int64, []int64) {
	each = p.AllCosts(cost, each)
	for i := range each {
		if p.Policy.Terms(req).Limits&(1<<i) != 0 {
			each[i] = max(each[i], 1)
		}
	}
	return slices.Max(each), each
}

// A Key is one key of a request, with its plan, its bucket and the cost.
type Key struct {
	Plan      *Plan
	ID        bucket.ID
	Partition int
	Cost      int64   // the cost of every limit, or the largest of Each
	Each      []int64 // the cost of each limit; nil if they are equal
	Sampled   int64   // the part of Cost that pays for earlier checks, which a Sampler answered
}

// CostOf returns the request's own cost for one limit, without the sampled part.
func (k *Key) CostOf(limit int) int64 {
	if limit < len(k.Each) {
		return k.Each[limit]
	}
	return k.Cost - k.Sampled
}

// CostList returns one cost for each of n limits, in a new slice.
func CostList(n int, cost int64, each []int64) []int64 {
	if len(each) == n {
		return slices.Clone(each)
	}
	return slices.Repeat([]int64{cost}, n)
}

// FailsClosed reports whether some limit of the plan denies when its owner is unreachable.
func (p *Plan) FailsClosed() bool { return p.Fallback.Denies >= 0 }

// MaxTogether is the maximum number of requests that are decided together.
const MaxTogether = 64

// ValidateTogether returns an error if reqs cannot be decided together, and the index of the invalid
// request, or -1 if the error concerns all.
func ValidateTogether(reqs []policy.Request) (which int, err error) {
	if len(reqs) > MaxTogether {
		return -1, fmt.Errorf("%w: %d requests together, want at most %d", policy.ErrInvalid, len(reqs), MaxTogether)
	}
	for i := range reqs {
		if reqs[i].ID != "" {
			return i, fmt.Errorf("%w: requests that are decided together cannot have IDs: remove them",
				policy.ErrInvalid)
		}
	}
	return -1, nil
}

// FailAll sets all results to err. which is the index of the invalid request, or -1 if the error
// concerns all.
func FailAll(results []policy.Result, which int, err error) []policy.Result {
	for i := range results {
		results[i] = policy.Result{Err: err}
		if which >= 0 && i != which {
			results[i].Err = fmt.Errorf("request %d of those that are decided together: %w", which+1, err)
		}
	}
	return results
}
