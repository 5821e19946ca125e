package policy

import (
	"slices"
	"time"
)

// MaxPause is the longest pause of a key.
const MaxPause = time.Hour

// pauseDefects validates Pausable.
func (p *Policy) pauseDefects() []defect {
	if !p.Pausable {
		return nil
	}
	isEnforcedRate := func(l Limit) bool { return !l.InFlight && !l.Shadow }
	isStrict := func(l Limit) bool { return l.Consistency == Strict }
	var problem string
	switch all := slices.Concat(p.Limits, limitsOf(p.Name, p.Tiers), limitsOf(p.Name, p.Overrides)); {
	case slices.ContainsFunc(all, isStrict):
		problem = "Redis knows nothing of pauses: use consistency: direct, or pause another policy and name it in with"
	case p.Sample > 1:
		problem = "a sampled policy repeats earlier admissions during a pause: remove one of the two"
	case p.BlockFor != 0:
		problem = "block_for would ban the keys that resume after a pause: move it to another policy"
	case p.CostAfter:
		problem = "requests whose cost is known only afterwards cannot resume at a rate: remove after, and reserve instead"
	case len(p.RedisKeys) > 0:
		problem = "the Redis listener cannot report a pause: remove redis_keys"
	case !slices.ContainsFunc(all, isEnforcedRate):
		problem = "only an enforced rate or quota can be paused, and the policy has none: add one, or remove pausable"
	default:
		return nil
	}
	return []defect{{"pausable", -1, "pausable: " + problem}}
}
