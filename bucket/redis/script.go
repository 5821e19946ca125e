package redis

import (
	_ "embed" // for Script
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"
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

// ErrNotDone is wrapped by errors that guarantee that the operation was not applied.
var ErrNotDone = errors.New("redis did not apply the operation")

// ErrOtherTime means that the server's clock is in none of the calendar windows that were sent,
// which can happen at a window boundary. Retry with the server's time, which is in Reply.At. It
// wraps ErrNotDone.
var ErrOtherTime = fmt.Errorf("%w: its clock is in a different calendar window", ErrNotDone)

// ErrDone is returned for a Take whose number was already debited. It wraps ErrNotDone.
var ErrDone = fmt.Errorf("%w: the request was already debited", ErrNotDone)

// ErrReply is wrapped by errors about a malformed reply.
var ErrReply = errors.New("malformed script reply")

// A Reply is the script's answer to an Ask.
type Reply struct {
	// Decision is the group's decision and Which the index of the deciding limit, as returned by
	// bucket.Group.TakeEach or LookEach. A Debit or a Give has no decision. An unconditional Book
	// sets only Decision.Allowed.
	Decision bucket.Decision
	Which    int
	// At is the server's Unix time in nanoseconds.
	At bucket.Instant
	// Gone reports that a Book did nothing, because the reservation was already settled or the
	// attempt was dropped.
	Gone bool
	// Aliased reports that a Book did nothing, because the request is already recorded under its
	// alias.
	Aliased bool
	// Forgotten reports that the key has no room for another request ID. The request was decided as
	// usual, but a retry may be applied again.
	Forgotten bool
	// Has is, for a repeated reservation, the amount already reserved of each limit. If Aliased is
	// set, it lists all of them as other limits.
	Has booking.Amounts
	// Cleared reports that a Reset found usage.
	Cleared bool
	// Readings is the result of a Read, by limit. It is a pointer so that replies are comparable.
	Readings *[]Reading
}

// Read decodes the numbers that the script returned. The error is ErrOtherTime or ErrDone, or wraps
// ErrReply.
func (a *Ask) Read(reply []int64) (r Reply, err error) {
	limits, costs := a.Limits, a.Costs
	if len(reply) < 2 || reply[1] > math.MaxInt64/int64(time.Microsecond) {
		return r, fmt.Errorf("%w: %d numbers", ErrReply, len(reply))
	}
	r.At = bucket.Instant(reply[1]) * bucket.Instant(time.Microsecond)
	r.Forgotten = reply[0] >= 2
	switch {
	case reply[0] == -2:
		return r, ErrDone
	case reply[0] == -3:
		r.Gone = true
		return r, nil
	case reply[0] == -4:
		r.Aliased, r.Has = true, booking.AmountsOf(reply[2:])
		return r, nil
	case reply[0] < 0:
		return r, ErrOtherTime
	case a.Do == Read:
		r.Readings, err = decodeReadings(reply[2:], len(limits))
		return r, err
	case a.Do == Reset:
		r.Cleared = reply[0] == 1
		return r, nil
	case a.Do == Debit || a.Do == Give || a.Do == Cancel: // the states are not needed, and may belong to other limits
		return r, nil
	case a.Do == Book && !a.isConditional():
		r.Decision.Allowed = true
		return r, nil
	}
	g := bucket.Group{
		Limits: make([]bucket.Limit, len(limits)),
		States: make([]bucket.State, len(limits)),
		Log:    new(bucket.Log),
	}
	for i := range limits {
		g.Limits[i] = limits[i].Reduced()
	}
	rest := reply[2:]
	for i := range limits {
		if len(rest) == 0 || rest[0] < 0 || int(rest[0]) >= len(rest) {
			return r, fmt.Errorf("%w: truncated at limit %d of %d", ErrReply, i+1, len(limits))
		}
		state := rest[1 : 1+rest[0]]
		rest = rest[1+rest[0]:]
		if a.skips(i) { // the state may belong to another limit, so it is ignored
			g.Renew(i, r.At, 0)
			continue
		}
		limit := limits[i]
		if limit.Algorithm <= bucket.Pacer && len(state) == 4 { // a lowered limit still drains at its previous rate
			previous := limit
			previous.Count, previous.Per = state[2], time.Duration(state[3])*time.Microsecond
			if previous.Validate() != nil || previous.Count == 0 {
				return r, fmt.Errorf("%w: limit %d drains at %d per %d microseconds", ErrReply, i+1, state[2], state[3])
			}
			limit, state = limit.Draining(&previous), state[:2]
			g.Limits[i] = limit.Reduced()
		}
		at := r.At
		if limit.IsLogged() { // the newest entry of a large window may be dated in the future
			at += bucket.Instant(limits[i].Per)
		}
		b, err := stateBytes(&limit, state, int64(at)/int64(time.Microsecond))
		if err == nil {
			_, err = g.ReadState(b, i, at)
			g.States[i].Last = r.At
		}
		if err != nil {
			return r, fmt.Errorf("%w: limit %d: %w", ErrReply, i+1, err)
		}
	}
	if a.Do == Book { // the reply ends with the costs that were not booked yet
		if others := len(rest) - 2*len(limits); others >= 0 && others%2 == 0 && slices.Min(rest) >= 0 {
			rest, r.Has = rest[:len(limits)], booking.AmountsOf(rest[len(limits):])
		}
		if costs = rest; len(costs) != len(limits) || slices.Min(costs) < 0 || slices.Max(costs) > bucket.MaxTokens {
			return r, fmt.Errorf("%w: the costs of %d limits are %v", ErrReply, len(limits), costs)
		}
	}
	cost := int64(0)
	for _, c := range costs {
		cost = max(cost, c)
	}
	if a.Do == Take || a.Do == Book && cost > 0 {
		r.Decision, r.Which = g.TakeEach(r.At, cost, costs)
	} else {
		r.Decision, r.Which = g.LookEach(r.At, cost, costs)
	}
	if r.Decision.Allowed != (reply[0]%2 == 1) {
		return r, fmt.Errorf("%w: status %d contradicts the decision %+v", ErrReply, reply[0], r.Decision)
	}
	return r, nil
}

// stateBytes converts a state from the script's numbers to the encoding of bucket.Group.ReadState.
func stateBytes(l *bucket.Limit, n []int64, now int64) (b []byte, err error) {
	want := map[string]int{"bucket": 2, "pacer": 2, "fixed": 2, "first": 2, "calendar": 2}[algorithmName(l)]
	if want > 0 && len(n) != want || len(n)%2 != 0 {
		return nil, fmt.Errorf("%d numbers in a %s state", len(n), algorithmName(l))
	}
	ago := func(at int64) uint64 { return uint64(max(0, now-at)) * uint64(time.Microsecond) }
	switch algorithmName(l) {
	case "bucket", "pacer":
		_, per := perMicro(l)
		r := l.Reduced()
		parts := int64(0) // the fraction of a token, in the units of package bucket
		if r.Per > 0 {
			parts = n[1] * (int64(r.Per) / per)
		}
		b = binary.AppendVarint(b, n[0])
		b = binary.AppendUvarint(b, uint64(parts))
	case "log", "counters":
		b = binary.AppendUvarint(b, uint64(len(n)/2)+bucket.EntriesFollow)
		for i := 0; i < len(n); i += 2 {
			b = binary.AppendUvarint(b, ago(n[i]))
			b = binary.AppendUvarint(b, uint64(n[i+1]))
		}
	case "first":
		b = binary.AppendVarint(b, n[0])
		b = binary.AppendUvarint(b, ago(n[1]))
	default:
		b = binary.AppendVarint(b, n[0])
		b = binary.AppendVarint(b, n[1])
	}
	return b, nil
}
