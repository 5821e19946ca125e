package rules

import (
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/base/distinct"
)

type keyCounts struct {
	different  distinct.Counter
	overridden [stripes]struct {
		atomic.Uint64
		_ [56]byte
	}
}

// SeeKey counts the key of a request among the policy's different keys.
func (p *Plan) SeeKey(id bucket.ID) {
	keys := p.Counts.keys.Load()
	if keys == nil {
		p.Counts.keys.CompareAndSwap(nil, new(keyCounts))
		keys = p.Counts.keys.Load()
	}
	keys.different.Add(id.Lo)
	if p.entry != 0 {
		keys.overridden[id.Hi%stripes].Add(1)
	}
}

// Keys returns the counter of different keys, or nil if there was none.
func (c *Counts) Keys() *distinct.Counter {
	if keys := c.keys.Load(); keys != nil {
		return &keys.different
	}
	return nil
}

// Overridden returns the number of requests whose limits came from a per-key override.
func (c *Counts) Overridden() (sum uint64) {
	if keys := c.keys.Load(); keys != nil {
		for i := range keys.overridden {
			sum += keys.overridden[i].Load()
		}
	}
	return sum
}

// countUnchecked counts a matching request for which the policy has no bucket to check.
func (c *Counts) countUnchecked(isCountedElsewhere, lacksKey bool) {
	switch {
	case isCountedElsewhere:
	case lacksKey:
		c.MissingKey.Add(1)
	default:
		c.Unlimited.Add(1)
	}
}
