package resp

import (
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// Sliding windows: exact where the library keeps a log, and estimates where it estimates.

func verdict(w *writer, _ *cell.Op, out *cell.Outcome) { w.boolean(!out.Denied) }

// movingHit has the time, the limit, the window in s, and from 2.3 on the amount.
func movingHit(a *args) (cell.Op, reply) {
	a.next()
	op := cell.Op{Verb: cell.Log, Amount: 1, Limit: a.limit(), Life: a.life(time.Second)}
	if a.more() {
		op.Amount = a.intIn(0, cell.MaxValue)
	}
	return op, verdict
}

// movingHitOrLook is movingHit before 2.1. Its last argument is 1 to take nothing.
func movingHitOrLook(a *args) (cell.Op, reply) {
	op, _ := movingHit(a)
	if op.Amount = max(1-op.Amount, 0); op.Amount == 1 {
		return op, verdict
	}
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) { w.boolean(out.Cells[0].Value < o.Limit) }
}

// movingRead has when the window began by the client's clock, in s. It replies with the time of the oldest hit by that clock, and the count.
func movingRead(a *args) (cell.Op, reply) {
	began := a.number()
	return cell.Op{Verb: cell.Log}, func(w *writer, _ *cell.Op, out *cell.Outcome) {
		if c := out.Cells[0]; c.Exists {
			w.array(2).number(began + c.Life.Seconds()).int(c.Value)
		} else {
			w.null()
		}
	}
}

// The hits of a log that a reply can tell of.
const oldest, newest = 0, 1

// movingReadWhole is movingRead before 4.0, in whole seconds.
func movingReadWhole(hit int) operation {
	return func(a *args) (cell.Op, reply) {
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

// slidingHit has the limit, the window in s, and the amount.
func slidingHit(a *args) (cell.Op, reply) {
	return cell.Op{Verb: cell.Estimate, Limit: a.limit(), Life: a.life(time.Second), Amount: a.amount()}, verdict
}

// slidingRead has the window in s.
func slidingRead(a *args) (cell.Op, reply) {
	return cell.Op{Verb: cell.Estimate, Life: a.life(time.Second)}, func(w *writer, _ *cell.Op, out *cell.Outcome) {
		current, previous := out.Cells[0], out.Cells[1]
		w.array(4).value(previous).int(milliseconds(previous)).value(current).int(milliseconds(current))
	}
}

// apisixSliding has the cost, the limit, the window in s, the s left of it, the time to live in s, and the count of the previous window.
func apisixSliding(a *args) (cell.Op, reply) {
	cost, limit, window, left, life := a.amount(), a.limit(), a.life(time.Second), duration(a.number(), time.Second), a.life(time.Second)
	previous := min(a.limit(), limit)
	room := math.Ceil(max(float64(limit)-float64(previous)/window.Seconds()*left.Seconds(), 0))
	op := cell.Op{Verb: cell.CountBelow, Flags: cell.Restart, Amount: cost, Limit: int64(room), Life: life}
	return op, func(w *writer, _ *cell.Op, out *cell.Outcome) {
		w.array(3).bit(!out.Denied).int(out.Cells[0].Value).int(previous)
	}
}
