package activity

import "github.com/drossel-dev/drossel/node/internal/engine/rules"

// LimitCounts is what one limit has done. Money is in billionths of the currency.
type LimitCounts struct {
	Charged          int64  `json:",omitempty"`
	Denied, TooLarge uint64 `json:",omitempty"`
}

func limitCountsOf(d *rules.Denials) LimitCounts {
	return LimitCounts{d.Charged(), d.Sum(), d.TooLarge.Load()}
}

// limitsOf returns the recent counts of a policy's limits, by name.
func (p *Policies) limitsOf(c *rules.Counts) map[string]LimitCounts {
	all := make(map[string]LimitCounts)
	for name, d := range c.Limits {
		if now, was := limitCountsOf(d), p.previous.limits[d]; now != was {
			all[name] = LimitCounts{now.Charged - was.Charged, now.Denied - was.Denied, now.TooLarge - was.TooLarge}
		}
	}
	return all
}

func (l *Line) addLimits(others map[string]LimitCounts) {
	if l.ByLimit == nil {
		l.ByLimit = make(map[string]LimitCounts)
	}
	for name, c := range others {
		sum := l.ByLimit[name]
		l.ByLimit[name] = LimitCounts{sum.Charged + c.Charged, sum.Denied + c.Denied, sum.TooLarge + c.TooLarge}
	}
}
