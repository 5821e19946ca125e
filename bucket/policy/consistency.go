package policy

import "slices"

// Consistency selects who may decide a limit's checks.
type Consistency uint8

const (
	// Leased lets a key's owner lease tokens to the nodes that check the key most, which then
	// decide locally. Leased tokens have left the owner's bucket, so no more is admitted than with
	// Direct. But unspent leased tokens are unavailable to other nodes.
	Leased Consistency = iota
	// Direct disables leases. The key's owner decides every check, which costs other nodes a round
	// trip.
	Direct
	// Strict has Redis decide every check. It stays exact when nodes fail, and costs a round trip
	// to Redis.
	Strict
)

var consistencies = []string{"leased", "direct", "strict"}

// String returns the name used in YAML, or "unknown" for an invalid value.
func (c Consistency) String() string {
	if int(c) < len(consistencies) {
		return consistencies[c]
	}
	return "unknown"
}

// Leased reports whether the policy's keys can be leased. A lease covers all limits of a key, so
// every limit must be Leased, and none may be a pacer, a sliding window, a first-hit window or a
// concurrency limit. It does not allocate.
func (p *Policy) Leased() bool {
	return !slices.ContainsFunc(p.Limits, func(l Limit) bool {
		return l.Consistency != Leased || !l.Algorithm.Lends() || l.InFlight
	})
}

// IsStrict reports whether the policy's limits are Strict. Either all are, including shadow limits,
// or none is. It does not allocate.
func (p *Policy) IsStrict() bool { return len(p.Limits) > 0 && p.Limits[0].Consistency == Strict }

// strictness reports whether the policy, including its tiers and overrides, has strict limits, and
// whether it has other limits.
func (p *Policy) strictness() (hasStrict, hasOther bool) {
	scan := func(limits []Limit) {
		for _, l := range limits {
			hasStrict, hasOther = hasStrict || l.Consistency == Strict, hasOther || l.Consistency != Strict
		}
	}
	scan(p.Limits)
	for _, group := range p.plans() {
		for _, plan := range group.plans {
			scan(plan.Limits)
		}
	}
	return hasStrict, hasOther
}

// mixedStrictProblem returns a message if the policy mixes strict and other limits, or "".
func (p *Policy) mixedStrictProblem() string {
	if some, others := p.strictness(); some && others {
		return "consistency: strict and non-strict limits cannot be mixed: set it once, on the policy, " +
			"or split the policy in two and link them using with"
	}
	return ""
}
