package envoy

import (
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Stats holds the cumulative call counts of a Service.
type Stats struct {
	// Requests counts all calls.
	Requests uint64
	// OverLimit counts the calls that were denied.
	OverLimit uint64
	// UnknownDomain counts the calls that were admitted because no descriptor matched a policy.
	// Either the domain is unknown, or none of its rules applies.
	UnknownDomain uint64
	// Errors counts the calls that returned an error.
	Errors uint64
}

type counts struct{ requests, overLimit, unknownDomain, errors atomic.Uint64 }

// Stats returns a snapshot of the counters.
func (s *Service) Stats() Stats {
	c := &s.counts
	return Stats{c.requests.Load(), c.overLimit.Load(), c.unknownDomain.Load(), c.errors.Load()}
}

// add counts a call that was decided.
func (c *counts) add(denied bool, ds []policy.Decision) {
	if denied {
		c.overLimit.Add(1)
	}
	matched := len(ds) == 0
	for i := range ds {
		matched = matched || ds[i].DecidedBy != policy.NoPolicy
	}
	if !matched {
		c.unknownDomain.Add(1)
	}
}
