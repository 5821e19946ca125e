package rules

import (
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/settings/expiry"
)

// BoundRetry shortens the wait of a denial to the expiry of a temporary override, if the denying limit
// is relaxed then. The wait stays at least as long as the rest of the key's ban.
func (k *Key) BoundRetry(d *policy.Decision, ban time.Duration) {
	if !d.Allowed && expiry.IsTemporary(k.Plan.override) && d.Refusal != policy.Paused {
		k.boundRetry(d, ban)
	}
}

func (k *Key) boundRetry(d *policy.Decision, ban time.Duration) {
	p := k.Plan
	limit := p.LimitNamed(d.LimitName)
	if limit < 0 {
		return
	}
	now := p.builder.TimeOfDay()
	_, until := expiry.Active(p.override, now)
	for !until.IsZero() && (d.Never || until.Sub(now) < d.RetryAfter) {
		active, later := expiry.Active(p.override, until)
		next, err := p.inPeriod(active, p.Limits[limit].InFlight)
		if err == nil && k.isRelaxedBy(next, limit) {
			d.Never = false
			d.RetryAfter = max(until.Sub(now), ban)
			return
		}
		until = later
	}
}

// inPeriod returns the plan for the period in which the temporary override of p prescribes active.
func (p *Plan) inPeriod(active string, inFlight bool) (*Plan, error) {
	if p.Inline {
		return p.inlineOverride(p.override, active)
	}
	return p.Rule.override(p.override, active, p.below, inFlight)
}

// isRelaxedBy reports whether next, which is nil if unlimited, may admit what a limit of the key denies.
func (k *Key) isRelaxedBy(next *Plan, limit int) bool {
	if next == nil {
		return true
	}
	if next.Inline {
		return k.Cost <= next.Limits[0].Most() && isHigher(&next.Limits[0], &k.Plan.Limits[0])
	}
	for i := range next.Limits {
		if !next.Policy.Lacks(i) && k.CostOf(i) > next.Limits[i].Most() {
			return false
		}
	}
	was, then := &k.Plan.Policy.Limits[limit], &next.Policy.Limits[limit]
	return next.Policy.Lacks(limit) || !was.IsKindOf(&then.Limit) || was.StartsBy != then.StartsBy || isHigher(then, was)
}

// isHigher reports whether a has a larger capacity or a faster rate than b.
func isHigher(a, b *policy.Limit) bool {
	isFaster := float64(a.Count)*float64(max(b.Per, 1)) > float64(b.Count)*float64(max(a.Per, 1))
	return isFaster || a.Capacity() > b.Capacity()
}
