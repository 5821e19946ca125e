package resp

import (
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// This file implements the token bucket scripts. Timestamps from the client are ignored, because
// the owner's clock applies.

// throttle implements CL.THROTTLE. Arguments: burst minus one, count, period in s, and optionally
// the quantity.
func throttle(a *args) (cell.Op, replyFunc) {
	op := cell.Op{Verb: cell.Flow, Amount: 1, Limit: a.intIn(-1, cell.MaxValue-1) + 1, Rate: a.intIn(1, cell.MaxValue)}
	op.Life = duration(float64(a.intIn(1, cell.MaxValue)), time.Second)
	if a.more() {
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

// throttleSeconds truncates d to milliseconds, and then rounds up to seconds.
func throttleSeconds(d time.Duration) int64 { return (d.Milliseconds() + 999) / 1000 }

// redisRate implements the scripts of go-redis/redis_rate. Arguments: burst, count, period in s,
// cost.
func redisRate(flags cell.Flags) operation {
	return func(a *args) (cell.Op, replyFunc) {
		return cell.Op{
			Verb: cell.Flow, Flags: flags,
			Limit: a.limit(), Rate: a.intIn(1, cell.MaxValue), Life: a.lifetime(time.Second), Amount: a.amount(),
		}, redisRateReply
	}
}

// redisRateRounded is redisRate for v9.0, which rounds the remaining tokens and so admits half a
// token early.
func redisRateRounded(a *args) (cell.Op, replyFunc) {
	op, write := redisRate(0)(a)
	op.Span = op.TimeOf(1) / 2
	return op, write
}

func redisRateReply(w *writer, o *cell.Op, out *cell.Outcome) {
	untilFull := out.Cells[0].Life
	w.array(4).int(out.Taken)
	if out.Denied {
		w.int(0).number((o.Wait(untilFull) + o.Span).Seconds())
	} else {
		w.int(o.Left(untilFull - o.Span)).text("-1")
	}
	w.number(untilFull.Seconds())
}

// springHit implements Spring Cloud Gateway's script. Arguments: tokens per second, burst,
// timestamp, cost.
func springHit(a *args) (cell.Op, replyFunc) {
	op := cell.Op{Verb: cell.Refill, Rate: a.intIn(1, cell.MaxValue), Limit: a.limit()}
	a.next()
	op.Amount = a.intIn(0, cell.MaxValue)
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) {
		w.array(2).bit(!out.Denied).int(max(o.Limit-out.Cells[0].Value, 0))
	}
}

// takeOneToken returns an operation that consumes one token from a bucket that refills at rate
// tokens per unit. The rate may be fractional.
func takeOneToken(rate float64, unit time.Duration) cell.Op {
	op := cell.Op{Verb: cell.Flow, Amount: 1, Rate: 1}
	if duration(1/rate, unit) < time.Second { // gain three digits of precision
		op.Rate = 1000
	}
	op.Life = max(duration(float64(op.Rate)/rate, unit), 1)
	return op
}

// tokensIn returns the tokens that the bucket refills in d, rounded to a millionth.
func tokensIn(o *cell.Op, d time.Duration) float64 {
	return math.Round(1e6*float64(d)*float64(o.Rate)/float64(o.Life)) / 1e6
}

// traefikHit implements Traefik's script. Arguments: tokens per µs, burst, TTL, timestamp, maximum
// wait in µs. Traefik denies a request if the wait in the reply exceeds that maximum.
func traefikHit(a *args) (cell.Op, replyFunc) {
	op := takeOneToken(a.positive(), time.Microsecond)
	op.Limit = a.limit()
	a.next()
	a.next()
	op.Span = duration(a.number(), time.Microsecond)
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) {
		untilFull := out.Cells[0].Life
		wait := max(untilFull-o.TimeOf(o.Limit), 0)
		if out.Denied {
			// must exceed the maximum even when truncated to µs
			wait = o.Span + max(o.Wait(untilFull), 2*time.Microsecond)
		}
		w.array(3).text("true").number(float64(wait) / 1e3).number(tokensIn(o, o.TimeOf(o.Limit)-untilFull))
	}
}

// apisixRequest implements APISIX's limit-req. Arguments: requests per second, and the excess
// requests allowed, both in thousandths. The reply has the current excess.
func apisixRequest(a *args) (cell.Op, replyFunc) {
	op := takeOneToken(a.positive(), 1000*time.Second)
	excess := a.limit()
	op.Limit, op.Span = excess/1000+1, op.TimeOf(excess%1000)/1000
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) {
		w.array(2).bit(!out.Denied).number(1000 * tokensIn(o, out.Cells[0].Life-o.TimeOf(out.Taken)))
	}
}
