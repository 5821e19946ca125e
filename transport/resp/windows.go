package resp

import (
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// This file implements the sliding window scripts. They are exact where the library keeps a log of
// hits, and approximate where the library approximates.

func replyAllowed(w *writer, _ *cell.Op, out *cell.Outcome) { w.boolean(!out.Denied) }

// movingHit implements the moving window of Python's limits. Arguments: timestamp, limit, window in
// s, and from 2.3 on the amount.
func movingHit(a *args) (cell.Op, replyFunc) {
	a.next()
	op := cell.Op{Verb: cell.Log, Amount: 1, Limit: a.limit(), Life: a.lifetime(time.Second)}
	if a.more() {
		op.Amount = a.intIn(0, cell.MaxValue)
	}
	return op, replyAllowed
}

// movingHitOrPeek is movingHit before 2.1, where a last argument of 1 means that nothing is
// consumed.
func movingHitOrPeek(a *args) (cell.Op, replyFunc) {
	op, _ := movingHit(a)
	if op.Amount = max(1-op.Amount, 0); op.Amount == 1 {
		return op, replyAllowed
	}
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) { w.boolean(out.Cells[0].Value < o.Limit) }
}

// movingRead reads a moving window. Argument: the start of the window on the client's clock, in s.
// The reply has the time of the oldest hit on that clock, and the count.
func movingRead(a *args) (cell.Op, replyFunc) {
	began := a.number()
	return cell.Op{Verb: cell.Log}, func(w *writer, _ *cell.Op, out *cell.Outcome) {
		if c := out.Cells[0]; c.Exists {
			w.array(2).number(began + c.Life.Seconds()).int(c.Value)
		} else {
			w.null()
		}
	}
}

// The indexes in Outcome.Cells of the oldest and the newest hit of a log.
const oldest, newest = 0, 1

// movingReadSeconds is movingRead before 4.0, which replies in whole seconds.
func movingReadSeconds(hit int) operation {
	return func(a *args) (cell.Op, replyFunc) {
		began := a.number()
		return cell.Op{Verb: cell.Log}, func(w *writer, _ *cell.Op, out *cell.Outcome) {
			if c := out.Cells[hit]; c.Exists {
				w.array(2).int(int64(began + c.Life.Seconds())).int(c.Value)
			} else {
				w.array(0)
			}
		}
	}
}

// slidingHit implements the sliding window counter of Python's limits. Arguments: limit, window in
// s, amount.
func slidingHit(a *args) (cell.Op, replyFunc) {
	return cell.Op{Verb: cell.Estimate, Limit: a.limit(), Life: a.lifetime(time.Second), Amount: a.amount()}, replyAllowed
}

// slidingRead reads the previous and the current window. Argument: window in s.
func slidingRead(a *args) (cell.Op, replyFunc) {
	return cell.Op{Verb: cell.Estimate, Life: a.lifetime(time.Second)}, func(w *writer, _ *cell.Op, out *cell.Outcome) {
		current, previous := out.Cells[0], out.Cells[1]
		w.array(4).value(previous).int(milliseconds(previous)).value(current).int(milliseconds(current))
	}
}

// apisixSliding implements APISIX's sliding window. Arguments: cost, limit, window in s, time left
// of it in s, TTL in s, count of the previous window.
func apisixSliding(a *args) (cell.Op, replyFunc) {
	cost := a.amount()
	limit := a.limit()
	window := a.lifetime(time.Second)
	left, life := duration(a.number(), time.Second), a.lifetime(time.Second)
	previous := min(a.limit(), limit)
	headroom := math.Ceil(max(float64(limit)-float64(previous)/window.Seconds()*left.Seconds(), 0))
	op := cell.Op{Verb: cell.CountBelow, Flags: cell.Restart, Amount: cost, Limit: int64(headroom), Life: life}
	return op, func(w *writer, _ *cell.Op, out *cell.Outcome) {
		w.array(3).bit(!out.Denied).int(out.Cells[0].Value).int(previous)
	}
}
