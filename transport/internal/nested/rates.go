package nested

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// HasChargedRate reports whether a or an admission around it has charged a bucket of the inline limit of req.
func (a *Admission) HasChargedRate(req *policy.Request) bool {
	if req.Limit == nil || req.CheckOnly {
		return false
	}
	for ; a != nil; a = a.outer {
		p := &a.params
		if p.limit == nil || p.checkOnly || p.policy != req.Policy || p.key != req.Key {
			continue
		}
		if classesOf(p.limit, p.longer)&classesOf(req.Limit, req.Longer) != 0 {
			return true
		}
	}
	return false
}

// classesOf returns a bit for the period class of each window.
func classesOf(shortest *bucket.Limit, longer []bucket.Limit) uint64 {
	classes := uint64(1) << policy.PeriodClass(*shortest)
	for _, l := range longer {
		classes |= 1 << policy.PeriodClass(l)
	}
	return classes
}
