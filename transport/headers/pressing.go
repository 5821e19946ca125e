package headers

import "github.com/drossel-dev/drossel/bucket/policy"

// appendBinding appends the decisions of limits that bind the client. It modifies ds.
func appendBinding(limits []*policy.Decision, ds []policy.Decision) []*policy.Decision {
	for i := range ds {
		if d := &ds[i]; isOfLimit(d) {
			if !d.Allowed && d.Refusal != policy.NoRefusal {
				d.Remaining = 0 // what is left is for others
			}
			limits = append(limits, d)
		}
	}
	return limits
}

// isOfLimit says whether the numbers of a decision are those of a limit that binds the client.
func isOfLimit(d *policy.Decision) bool {
	switch d.DecidedBy {
	case policy.Timeout, policy.Exempt, policy.NoPolicy, policy.Shadow, policy.MissingKey, policy.InvalidAPIKey, policy.Breaker:
		return false
	}
	if d.Allowed { // a protected backend admits without naming a limit
		return d.LimitName != "" || d.Limit > 0 || d.DecidedBy == policy.Unknown
	}
	return d.Refusal == policy.NoRefusal || d.LimitName != "" && !IsUnavailable(d.Refusal)
}

func anyShadow(ds []policy.Decision) bool {
	for i := range ds {
		if ds[i].ShadowDenied {
			return true
		}
	}
	return false
}

// mostPressing is the decision that denied, of several the one to wait for longest, else the one with the least left; nil of none.
func mostPressing(told []*policy.Decision) (one *policy.Decision) {
	for _, d := range told {
		if one == nil || presses(d, one) {
			one = d
		}
	}
	return one
}

func presses(d, one *policy.Decision) bool {
	switch {
	case d.Allowed != one.Allowed:
		return one.Allowed
	case !d.Allowed && d.Never != one.Never:
		return d.Never
	case !d.Allowed:
		return d.RetryAfter > one.RetryAfter
	}
	return float64(d.Remaining)*float64(one.Limit) < float64(one.Remaining)*float64(d.Limit)
}

// sameName says that two items would go by one name; sameLimit that their numbers are one, by which items go that have no name.
func sameName(a, b *policy.Decision) bool { return limitName(a) == limitName(b) }
func sameLimit(a, b *policy.Decision) bool {
	return min(a.Limit, maxInteger) == min(b.Limit, maxInteger)
}
