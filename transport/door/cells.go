package door

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// Cells keeps the counts of limiter libraries for the Redis door, as a node does.
type Cells interface {
	ApplyCells(ctx context.Context, calls []cell.Call)
	DeleteCells(ctx context.Context, db uint8, prefix string) (keys int64, err error)
}

// OfCells returns cells, with hits and failures counted here, and each pipeline timed. A hit whose library does not send its limit counts as allowed,
// unless a policy denies it.
func (c *Counts) OfCells(cells Cells) Cells { return countedCells{cells, c} }

type countedCells struct {
	Cells
	counts *Counts
}

func (c countedCells) ApplyCells(ctx context.Context, calls []cell.Call) {
	began := uptime()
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
	c.counts.observe(ctx, began)
}
