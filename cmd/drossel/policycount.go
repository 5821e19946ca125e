package main

import (
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/english"
)

// policyCounts holds the number of definitions in a policy set.
type policyCounts struct {
	Policies int
	// Limits includes the limits of tiers and overrides.
	Limits           int
	Tiers, Overrides int
}

// countPolicies counts the definitions in set.
func countPolicies(set *policy.Set) (c policyCounts) {
	for _, p := range set.Definition().Policies {
		c.Policies++
		c.Tiers += len(p.Tiers)
		c.Overrides += len(p.Overrides)
		c.Limits += len(p.Limits)
		for _, plans := range []map[string]policy.Plan{p.Tiers, p.Overrides} {
			for _, plan := range plans {
				c.Limits += len(plan.Limits)
			}
		}
	}
	return c
}

// String returns a summary such as "2 policies, 5 limits, 3 tiers, 1 override".
func (c policyCounts) String() string {
	return strings.Join([]string{
		english.Count(c.Policies, "policy", "policies"), english.Count(c.Limits, "limit", "limits"),
		english.Count(c.Tiers, "tier", "tiers"), english.Count(c.Overrides, "override", "overrides"),
	}, ", ")
}
