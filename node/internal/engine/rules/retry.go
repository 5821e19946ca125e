package rules

import (
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/settings/expiry"
)

// BoundRetry shortens the wait of a denial to the expiry of a temporary override, if the denying limit
// is relaxed then. The wait stays at least as long as the rest of the key's ban.
func (k *Key) BoundRetry(d *policy.Decision, ban time.Duration) {
	if !d.Allowed && k.Plan.below != nil && d.Refusal != policy.Paused {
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
		next, err := p.Rule.override(p.override, active, p.below, p.Limits[limit].InFlight)
		if err == nil && k.isRelaxedBy(next, limit) {
			d.Never = false
			d.RetryAfter = max(until.Sub(now), ban)
			return
		}
		until = later
	}
}

// isRelaxedBy reports whether next, which is nil if unlimited, may admit what a limit of the key denies.
func (k *Key) isRelaxedBy(next *Plan, limit int) bool {
	if next == nil {
		return true
	}
	for i := range next.Limits {
		if !next.Policy.Lacks(i) && k.CostOf(i) > next.Limits[i].Most() {
			return false
		}
	}
	was, then := &k.Plan.Policy.Limits[limit], &next.Policy.Limits[limit]
	isFaster := float64(then.Count)*float64(max(was.Per, 1)) > float64(was.Count)*float64(max(then.Per, 1))
	return next.Policy.Lacks(limit) || !was.IsKindOf(&then.Limit) || was.StartsBy != then.StartsBy ||
		then.Capacity() > was.Capacity() || isFaster
}
