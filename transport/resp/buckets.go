package resp

import (
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// Token buckets. Where a client sends its own time, that is ignored: the owner's clock counts.

// throttle is CL.THROTTLE. It has the burst less one, a count, a period in s, and maybe the quantity.
func throttle(a *args) (cell.Op, reply) {
	op := cell.Op{Verb: cell.Flow, Amount: 1, Limit: a.intIn(-1, cell.MaxValue-1) + 1, Rate: a.intIn(1, cell.MaxValue)}
	if op.Life = duration(float64(a.intIn(1, cell.MaxValue)), time.Second); a.more() {
		op.Amount = a.amount()
	}
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) {
		untilFull, retry := out.Cells[0].Life, int64(-1)
		if out.Denied && o.Amount <= o.Limit {
			retry = throttleSeconds(o.Wait(untilFull))
		}
		w.array(5).bit(out.Denied).int(o.Limit).int(o.Left(untilFull)).int(retry).int(throttleSeconds(untilFull))
	}
}

// throttleSeconds rounds up from whole milliseconds.
func throttleSeconds(d time.Duration) int64 { return (d.Milliseconds() + 999) / 1000 }

// redisRate has the burst, a count, a period in s, and events.
func redisRate(flags cell.Flags) operation {
	return func(a *args) (cell.Op, reply) {
		return cell.Op{Verb: cell.Flow, Flags: flags, Limit: a.limit(), Rate: a.intIn(1, cell.MaxValue), Life: a.life(time.Second), Amount: a.amount()}, redisRateReply
	}
}

// redisRateRounded is redisRate as of v9.0, which rounds what remains, and so admits half a token early.
func redisRateRounded(a *args) (cell.Op, reply) {
	op, write := redisRate(0)(a)
	op.Span = op.TimeOf(1) / 2
	return op, write
}

func redisRateReply(w *writer, o *cell.Op, out *cell.Outcome) {
	untilFull := out.Cells[0].Life
	if w.array(4).int(out.Taken); out.Denied {
		w.int(0).number((o.Wait(untilFull) + o.Span).Seconds())
	} else {
		w.int(o.Left(untilFull - o.Span)).text("-1")
	}
	w.number(untilFull.Seconds())
}

// springHit has tokens a second, the burst, the time, and the tokens of the request.
func springHit(a *args) (cell.Op, reply) {
	op := cell.Op{Verb: cell.Refill, Rate: a.intIn(1, cell.MaxValue), Limit: a.limit()}
	a.next()
	op.Amount = a.intIn(0, cell.MaxValue)
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) {
		w.array(2).bit(!out.Denied).int(max(o.Limit-out.Cells[0].Value, 0))
	}
}

// oneToken takes from a bucket whose rate is a float: so many tokens in a unit of time.
func oneToken(rate float64, unit time.Duration) cell.Op {
	op := cell.Op{Verb: cell.Flow, Amount: 1, Rate: 1}
	if duration(1/rate, unit) < time.Second { // three more digits
		op.Rate = 1000
	}
	op.Life = max(duration(float64(op.Rate)/rate, unit), 1)
	return op
}

// tokensIn returns how many tokens flow in during a time, to a millionth.
func tokensIn(o *cell.Op, d time.Duration) float64 {
	return math.Round(1e6*float64(d)*float64(o.Rate)/float64(o.Life)) / 1e6
}

// traefikHit has tokens a µs, the burst, a time to live, the time, and the longest wait in µs. Traefik denies if it is told a longer wait.
func traefikHit(a *args) (cell.Op, reply) {
	op := oneToken(a.positive(), time.Microsecond)
	op.Limit = a.limit()
	a.next()
	a.next()
	op.Span = duration(a.number(), time.Microsecond)
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) {
		untilFull := out.Cells[0].Life
		wait := max(untilFull-o.TimeOf(o.Limit), 0)
		if out.Denied {
			wait = o.Span + max(o.Wait(untilFull), 2*time.Microsecond) // still longer when it is cut to whole µs
		}
		w.array(3).text("true").number(float64(wait) / 1e3).number(tokensIn(o, o.TimeOf(o.Limit)-untilFull))
	}
}

// apisixRequest has requests a second, and how many may be ahead of one, both in thousandths. It replies with how many are ahead.
func apisixRequest(a *args) (cell.Op, reply) {
	op := oneToken(a.positive(), 1000*time.Second)
	ahead := a.limit()
	op.Limit, op.Span = ahead/1000+1, op.TimeOf(ahead%1000)/1000
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) {
		w.array(2).bit(!out.Denied).number(1000 * tokensIn(o, out.Cells[0].Life-o.TimeOf(out.Taken)))
	}
}
