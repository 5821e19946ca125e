package resp

import (
	"bytes"
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// This file implements the scripts for fixed windows that start with the first hit. They reply with
// a count, and the library makes the decision.

func counter(amount int64, window time.Duration, flags cell.Flags) cell.Op {
	return cell.Op{Verb: cell.Count, Flags: flags, Amount: amount, Limit: cell.NoLimit, Life: window}
}

func replyNull(w *writer, _ *cell.Op, _ *cell.Outcome) { w.null() }

func replyCount(w *writer, _ *cell.Op, out *cell.Outcome) { w.int(out.Cells[0].Value) }

func replyCountAndTTL(w *writer, _ *cell.Op, out *cell.Outcome) {
	w.array(2).int(out.Cells[0].Value).int(max(milliseconds(out.Cells[0]), 0))
}

// peek reads a counter and its TTL. It has no arguments.
func peek(*args) (cell.Op, replyFunc) { return cell.Op{Verb: cell.Read}, replyCountAndTTL }

// oneHit increments a counter. Argument: window in ms.
func oneHit(flags cell.Flags) operation {
	return func(a *args) (cell.Op, replyFunc) {
		return counter(1, a.lifetime(time.Millisecond), flags), replyCountAndTTL
	}
}

// expressHit implements rate-limit-redis. Arguments: "1" if every hit restarts the window, window
// in ms.
func expressHit(flags cell.Flags) operation {
	return func(a *args) (cell.Op, replyFunc) {
		renew := a.flag("1", cell.RenewAlways)
		return counter(1, a.lifetime(time.Millisecond), flags|renew), replyCountAndTTL
	}
}

func expressGet(*args) (cell.Op, replyFunc) {
	return cell.Op{Verb: cell.Read}, func(w *writer, _ *cell.Op, out *cell.Outcome) {
		w.array(2).value(out.Cells[0]).int(milliseconds(out.Cells[0]))
	}
}

// flexibleHit implements rate-limiter-flexible. Arguments: points, window in s, and in later
// versions the limit.
func flexibleHit(a *args) (cell.Op, replyFunc) {
	op := counter(a.amount(), a.lifetime(time.Second), 0)
	if a.more() {
		op.Limit = advisoryLimit(a.next())
	}
	return op, replyCountAndTTL
}

// advisoryLimit parses a limit that the original script ignores. Invalid values are therefore
// accepted, and mean no limit.
func advisoryLimit(text []byte) int64 {
	if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && n >= 0 {
		return min(n, cell.NoLimit)
	}
	return cell.NoLimit
}

// fastifyHit implements @fastify/rate-limit. Arguments: window in ms, limit, continueExceeding, and
// from 10.2 on exponentialBackoff.
func fastifyHit(flags cell.Flags) operation {
	return func(a *args) (cell.Op, replyFunc) {
		op := counter(1, a.lifetime(time.Millisecond), flags)
		op.Limit = a.limit()
		op.Flags |= a.flag("true", cell.RenewBeyond)
		if a.more() {
			op.Flags |= a.flag("true", cell.BackOff)
		}
		return op, replyCountAndTTL
	}
}

// fastifyHitWithBan implements @fastify/rate-limit 9. Arguments: window in ms, limit, denials
// before a ban, continueExceeding.
func fastifyHitWithBan(a *args) (cell.Op, replyFunc) {
	op := counter(1, a.lifetime(time.Millisecond), 0)
	op.Limit = a.limit()
	ban := a.number()
	op.Flags = a.flag("true", cell.RenewBeyond)
	return op, func(w *writer, o *cell.Op, out *cell.Outcome) {
		c := out.Cells[0]
		w.array(3).int(c.Value).int(milliseconds(c)).boolean(ban != -1 && float64(c.Value-o.Limit) > ban)
	}
}

// fastifyRefund decrements a positive counter. Argument: window in ms.
func fastifyRefund(a *args) (cell.Op, replyFunc) {
	return counter(-1, a.lifetime(time.Millisecond), cell.IfPositive), replyCountAndTTL
}

// honoRefund decrements a positive counter. It has no arguments, and replies with nil.
func honoRefund(*args) (cell.Op, replyFunc) {
	return counter(-1, cell.Forever, cell.IfPositive), replyNull
}

// nestHit implements the NestJS throttler. Arguments: throttler name, window in ms, limit, block
// duration in ms.
func nestHit(a *args) (cell.Op, replyFunc) {
	a.next()
	op := cell.Op{
		Verb: cell.Block, Flags: cell.EndsEarly, Amount: 1,
		Life: a.lifetime(time.Millisecond), Limit: a.limit(), Span: duration(a.number(), time.Millisecond),
	}
	return op, func(w *writer, _ *cell.Op, out *cell.Outcome) {
		w.array(4).int(out.Cells[0].Value).int(milliseconds(out.Cells[0]))
		w.bit(out.Denied).int(max(milliseconds(out.Cells[1]), 0))
	}
}

// ululeHit implements ulule/limiter. Arguments: hits, window in ms (0 for no expiry).
func ululeHit(a *args) (cell.Op, replyFunc) {
	op := counter(a.amount(), duration(a.number(), time.Millisecond), cell.RenewFromZero)
	if op.Life == 0 {
		op.Life = cell.Forever
	}
	return op, replyCountAndTTL
}

// limitsHit implements the fixed window of Python's limits. Arguments: window in s, and from 2.3 on
// the amount. The limit is taken from the end of the key, as in /10/1/minute.
func limitsHit(a *args) (cell.Op, replyFunc) {
	op := counter(1, a.lifetime(time.Second), cell.RenewFromZero)
	if a.more() {
		op.Amount = a.amount()
	}
	key := a.key
	for range 2 {
		key = key[:max(bytes.LastIndexByte(key, '/'), 0)]
	}
	op.Limit = advisoryLimit(key[bytes.LastIndexByte(key, '/')+1:])
	return op, replyCount
}

// apisixHit implements APISIX's limit-count. Arguments: limit, window in s, and from 3.3 on the
// cost.
func apisixHit(minCost int64, write replyFunc) operation {
	return func(a *args) (cell.Op, replyFunc) {
		op := cell.Op{Verb: cell.Count, Flags: cell.Restart, Amount: 1, Limit: a.limit(), Life: a.lifetime(time.Second)}
		if a.more() {
			op.Amount = a.intIn(minCost, cell.MaxValue)
		}
		return op, write
	}
}

func apisixRemaining(w *writer, o *cell.Op, out *cell.Outcome) { w.int(o.Limit - out.Cells[0].Value) }

// On the first hit of a window, APISIX's scripts echo their arguments, which are strings instead of
// integers. The next two functions reproduce that.

func apisixRemainingAndTTL(w *writer, o *cell.Op, out *cell.Outcome) {
	apisixRemaining(w.array(2), o, out)
	if out.Began {
		w.digits(seconds(out.Cells[0]))
	} else {
		w.int(seconds(out.Cells[0]))
	}
}

func apisixCountAndTTL(w *writer, o *cell.Op, out *cell.Outcome) {
	if out.Began {
		w.array(2).value(out.Cells[0]).int(milliseconds(out.Cells[0]))
	} else {
		replyCountAndTTL(w, o, out)
	}
}

// apisixAdd adds to a counter. Arguments: hits, TTL in s.
func apisixAdd(a *args) (cell.Op, replyFunc) {
	return counter(a.amount(), a.lifetime(time.Second), cell.Restart), replyCount
}

// kongHit implements Kong's script. Argument: period in s. The reply is the count before this hit.
func kongHit(a *args) (cell.Op, replyFunc) {
	return counter(1, a.lifetime(time.Second), cell.RenewFromZero), func(w *writer, _ *cell.Op, out *cell.Outcome) {
		w.int(out.Cells[0].Value - 1)
	}
}

// kongSync implements Kong's periodic sync. Arguments: hits, end of the period in Unix seconds.
func kongSync(a *args) (cell.Op, replyFunc) {
	amount, ends := a.amount(), time.Unix(a.intIn(0, cell.MaxValue), 0)
	return counter(amount, min(max(time.Until(ends), 0), cell.MaxLife), 0), replyNull
}
