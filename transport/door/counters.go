package door

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// Cells stores the counters that rate limiter libraries use through the Redis listener. A node
// implements it.
type Cells interface {
	ApplyCells(ctx context.Context, calls []cell.Call)
	DeleteCells(ctx context.Context, db uint8, prefix string) (keys int64, err error)
}

// OfCells wraps cells so that c counts its hits and failures, and times each pipeline. If a library
// does not send its limit, its hits count as allowed unless a policy denies them.
func (c *Counts) OfCells(cells Cells) Cells { return countedCells{cells, c} }

type countedCells struct {
	Cells
	counts *Counts
}

func (c countedCells) ApplyCells(ctx context.Context, calls []cell.Call) {
	start := Uptime()
	c.Cells.ApplyCells(ctx, calls)
	var allowed uint64
	for i := range calls {
		switch call := &calls[i]; {
		case call.Err != nil:
			c.counts.failed.Add(1)
		case !call.Op.IsHit():
		case call.Outcome.Denied:
			c.counts.denied.Add(1)
		default:
			allowed++
		}
	}
	c.counts.allowed.Add(allowed)
	c.counts.observe(ctx, start)
}
