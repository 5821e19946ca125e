package rules

import "github.com/drossel-dev/drossel/bucket/policy"

// LibraryLimit names the limit that a limiter library applies to the keys of a policy with redis_keys.
const LibraryLimit = "library"

// libraryPlan returns the plan under which the verdicts of libraries are counted. It has no buckets, and decides nothing.
func libraryPlan(p *policy.Policy, counts *Counts) *Plan {
	return &Plan{
		Name: p.Name, Policy: p, Counts: counts, Limits: []policy.Limit{{Name: LibraryLimit}},
		spoken: []speaker{{name: LibraryLimit, denials: counts.denialsOf(LibraryLimit)}},
	}
}
