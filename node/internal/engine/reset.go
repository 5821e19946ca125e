package engine

import (
	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
)

// ResetFallback drops the usage that this node's fallback and samplers have counted for a bucket's limits with
// a tag, which may be bucket.AllLimits. If the bucket is that of a ban, the node forgets the ban.
func (e *Engine) ResetFallback(part int, id bucket.ID, tag uint64, now bucket.Instant) {
	e.Debts.Forgive(part, id, tag)
	if tag == bucket.AllLimits {
		e.Rules.Load().ForgetSamples(id)
	}
	e.bans.cache.Forget(id)
	e.overflow.Forget(id, tag, now)
	_, _ = e.shares.Reset(part, id, table.Reset{Tag: tag, Force: true}, now) // its partitions are never closed
}
