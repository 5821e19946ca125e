package redis

import (
	_ "embed" // for Script
	"hash/crc32"
	"math/bits"
	"strconv"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// Script is the source of the Lua script. It takes one key.
//
//go:embed group.lua
var Script string

// Do is an operation on a group of limits.
type Do string

// The operations of the script.
const (
	// Take consumes the costs if all limits admit them.
	Take Do = "take"
	// Look decides without consuming anything.
	Look Do = "look"
	// Debit unconditionally consumes the costs of requests that were admitted elsewhere. It puts a
	// limit into debt by at most one burst.
	Debit Do = "debit"
	// Give returns tokens that were taken and not used. Tokens of a window that has ended are not
	// returned.
	Give Do = "give"
	// Refund refunds spent tokens, as bucket.Group.RefundTaken does, and then acts as Look.
	Refund Do = "refund"
	// Cancel undoes the Take with the same Op, which was sent Ask.Ago earlier. If that has not arrived, it will
	// be rejected. Cancel is idempotent, and has no decision.
	Cancel Do = "cancel"
	// Book applies Ask.Booking to a reservation. Bookings are idempotent and may arrive in any
	// order.
	Book Do = "book"
	// Reset clears the usage of the stored limits that Ask.Tag selects, as bucket.Inactive.Reset does.
	// Reservations and request IDs stay. Limits and Costs must be empty.
	Reset Do = "reset"
	// Read returns the usage of each limit. Unlike Look, it does not apply them. Costs must be 0.
	Read Do = "read"
)

// An Ask is a request for one operation on a group of limits.
type Ask struct {
	Do     Do
	Policy string
	ID     bucket.ID
	// Limits must pass WhyNot and have distinct tags. Costs has one entry per limit, from 0 to
	// bucket.MaxTokens. A Book that is already granted or that settles may have no limits, if they
	// no longer exist. It then changes no costs.
	Limits []bucket.Limit
	Costs  []int64
	// Op makes a Take or a Debit idempotent. With the zero value, the request must not be retried.
	Op Op
	// Chunk is how long the tokens of a Take may be spent or returned. During that time they count
	// against the burst of a token bucket or pacer. Below a microsecond, the tokens count as spent
	// at once. A Give must have the Chunk of its Take: a token bucket or pacer takes nothing back
	// without a chunk, or after the chunk has expired.
	Chunk time.Duration
	// Hold is how long a Take may be undone, because another key may still deny the request. Unlike
	// a chunk, it counts as spent at once. A Give with a Hold undoes the Take as a Refund would.
	Hold time.Duration
	// Approximate uses plain counters instead of the script (see Counter). Op and Chunk are then
	// ignored.
	Approximate bool
	// Replicas is how many Redis replicas must acknowledge a Take, Debit or Book. With fewer, the
	// request counts as unanswered.
	Replicas int
	// Hasty is set if the caller's deadline is shorter than usual, so that a timeout is not the
	// server's fault.
	Hasty bool
	// Patience is the timeout after which the server counts as unresponsive, even if the caller
	// stops waiting earlier. If it is 0, the caller's deadline applies.
	Patience time.Duration
	// Taken is, for a Give, the server's time (Reply.At) at which the tokens were taken.
	Taken bucket.Instant
	// Ago is, for a Refund, an upper bound on the time since the tokens were taken. 0 means just
	// now.
	Ago time.Duration
	// Once, unless 0, is the idempotency key of a Refund, which is remembered for booking.IDWindow.
	Once uint64
	// Booking is the reservation update of a Book. It follows the rules of package table, without
	// in-flight slots. Costs are the amounts to reserve or, in a settlement, the amounts used.
	Booking booking.Request
	// Tag selects the limit of a Reset, or is bucket.AllLimits.
	Tag uint64
	// Reservations makes a Read report open reservations. That takes time in proportion to the
	// reservations and request IDs that the key remembers.
	Reservations bool
}

func (a *Ask) isHold() bool { return a.Hold >= time.Microsecond }

// agoMicros returns Ago in microseconds, rounded up and capped at maxMicros.
func (a *Ask) agoMicros() int64 { return min(micros(int64(max(a.Ago, 0))), maxMicros) }

// An Op identifies a Take or a Debit, so that it is applied at most once.
//
// If a Take is not answered, the caller may send a Debit with the same number. Whichever arrives
// second does nothing. An unanswered Debit may be retried. Redis remembers a Debit for a minute,
// and a Take until the group is full again.
type Op struct {
	// Asker identifies the calling process. It contains no spaces.
	Asker string
	// Number is between 1 and 2^53, and increases with each operation of an Asker on a group. The
	// Asker promises not to retry numbers up to Floor.
	Number, Floor uint64
}

// algorithmNames maps algorithms to their names in the script.
var algorithmNames = map[bucket.Algorithm]string{
	bucket.TokenBucket: "bucket", bucket.Pacer: "pacer", bucket.FixedWindow: "fixed", bucket.FirstHitWindow: "first",
	bucket.CalendarWindow: "calendar",
}

// AppendArgs appends the script's arguments to args. unix is the approximate Unix time in
// nanoseconds, which selects the calendar windows that are sent along.
func (a *Ask) AppendArgs(args []string, unix int64) []string { return a.appendArgs(args, unix, 0) }

// appendArgs is like AppendArgs, but makes the script run at the Unix time at, in microseconds. If
// at is 0, the script uses the server's clock.
func (a *Ask) appendArgs(args []string, unix, at int64) []string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	args = append(args, string(a.Do), number(at), number(int64(len(a.Limits))))
	for i := range a.Limits {
		l := &a.Limits[i]
		args = append(args, strconv.FormatUint(l.Tag, 36), algorithmName(l), number(a.Costs[i]))
		if a.skips(i) {
			args[len(args)-1] = "-1"
		}
		switch l.Algorithm {
		case bucket.TokenBucket:
			count, per := perMicro(l)
			args = append(args, number(count), number(per), number(l.Burst))
		case bucket.Pacer:
			count, per := perMicro(l)
			queue, extra := pacerQueue(l, count, per)
			args = append(args, number(count), number(per), number(queue), number(extra))
		case bucket.CalendarWindow:
			kind := int64(l.Starts)<<35 | int64(l.Calendar)<<32 | int64(crc32.ChecksumIEEE([]byte(l.Zone)))
			args = append(args, number(l.Burst), number(kind), number(calendarWindows))
			args = appendWindows(args, l, unix)
		default:
			args = append(args, number(int64(l.Per/time.Microsecond)), number(l.Burst))
		}
	}
	switch a.Do {
	case Take, Debit, Cancel:
		args = append(args, a.Op.Asker, strconv.FormatUint(a.Op.Number, 10), strconv.FormatUint(a.Op.Floor, 10))
		if a.Do == Take {
			args = append(args, number(a.Chunk.Microseconds()), number(a.Hold.Microseconds()))
		}
		if a.Do == Cancel {
			args = append(args, number(a.agoMicros()))
		}
	case Refund:
		args = append(args, number(a.agoMicros()), optionalNumber(a.Once), number(booking.IDWindow.Microseconds()))
	case Give:
		args = append(args, number(int64(a.Taken)/int64(time.Microsecond)), number(a.Chunk.Microseconds()),
			number(a.Hold.Microseconds()))
	case Book:
		args = a.appendBooking(args)
	case Read:
		args = append(args, "0")
		if a.Reservations {
			args[len(args)-1] = "1"
		}
	case Reset:
		args = append(args, strconv.FormatUint(a.Tag, 36))
	}
	return args
}

// skips reports whether limit i is skipped, so that the key keeps its stored limit with that tag.
func (a *Ask) skips(i int) bool { return a.Limits[i].Skipped && a.Costs[i] == 0 }

func algorithmName(l *bucket.Limit) string {
	switch {
	case l.Algorithm != bucket.SlidingWindow:
		return algorithmNames[l.Algorithm]
	case l.Burst <= bucket.MaxLogged:
		return "log"
	}
	return "counters"
}

// pacerQueue returns how much may be queued ahead of a request: whole tokens, plus a fraction of a
// token in units of 1/per.
func pacerQueue(l *bucket.Limit, count, per int64) (queue, extra int64) {
	if count == 0 {
		return 0, 0
	}
	// MaxWait/1000 * count/per tokens drain within MaxWait. Rounding the fraction down loses
	// nothing, because the script counts only whole units of 1/per.
	hi, lo := bits.Mul64(uint64(l.MaxWait), uint64(count))
	divisor := uint64(per) * uint64(time.Microsecond)
	if hi >= divisor {
		return l.Burst, 0
	}
	q, r := bits.Div64(hi, lo, divisor)
	if q >= uint64(l.Burst) {
		return l.Burst, 0
	}
	return int64(q), int64(r / uint64(time.Microsecond))
}

// calendarWindows is how many windows of a calendar limit are sent: the current one on the caller's
// clock, and the next.
const calendarWindows = 2

func appendWindows(args []string, l *bucket.Limit, unix int64) []string {
	w := l.WindowAt(unix)
	for range calendarWindows {
		for _, n := range []int64{w.Index, micros(w.Start), micros(w.End)} {
			args = append(args, strconv.FormatInt(n, 10))
		}
		w = l.WindowAt(w.End)
	}
	return args
}

// micros converts nanoseconds to microseconds. It rounds up, so that a window never starts early.
func micros(ns int64) int64 {
	us := ns / int64(time.Microsecond)
	if ns%int64(time.Microsecond) > 0 {
		us++
	}
	return us
}
