package door

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// Cells stores the counters that rate limiter libraries use through the Redis listener. A node
// implements it.
type Cells interface {
	ApplyCells(ctx context.Context, calls []cell.Call)
	DeleteCells(ctx context.Context, db uint8, prefix string) (keys int64, err error)
}

// RecordCells is Record for a pipeline. It counts hits and failures. If a library does not send its limit, its
// hits count as allowed unless a policy denies them.
func (c *Counts) RecordCells(ctx context.Context, start time.Duration, calls []cell.Call) {
	var allowed uint64
	for i := range calls {
		switch call := &calls[i]; {
		case call.Err != nil:
			c.failed.Add(1)
		case !call.Op.IsHit():
		case call.Outcome.Denied:
			c.denied.Add(1)
		default:
			allowed++
		}
	}
	c.allowed.Add(allowed)
	c.observe(ctx, start)
}
