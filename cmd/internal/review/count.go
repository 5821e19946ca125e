package review

import (
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/english"
)

// Counts holds the number of definitions in a policy set.
type Counts struct {
	Policies int
	// Limits includes the limits of tiers and overrides.
	Limits           int
	Tiers, Overrides int
}

// Count counts the definitions in set.
func Count(set *policy.Set) (c Counts) {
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
func (c Counts) String() string {
	return strings.Join([]string{
		english.Count(c.Policies, "policy", "policies"), english.Count(c.Limits, "limit", "limits"),
		english.Count(c.Tiers, "tier", "tiers"), english.Count(c.Overrides, "override", "overrides"),
	}, ", ")
}
