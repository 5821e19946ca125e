package bucket

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"time"
)

// MaxTokens bounds every count, burst and cost. It is 2^53, up to which JSON, Lua and all client
// languages represent integers exactly.
const MaxTokens = 1 << 53

// ErrInvalidLimit is wrapped by every error of Limit.Validate.
var ErrInvalidLimit = errors.New("invalid limit")

// Instant is a point in time, in nanoseconds on the caller's clock. Only differences matter, so the
// clock may have any origin. It should be monotonic, but a step backwards neither adds nor loses
// tokens.
type Instant int64

// MaxLogged is the largest Burst for which a sliding window is exact. In a larger window, usage
// expires up to a sixteenth of the window late. It never admits too much, but may admit up to 1/17
// less.
const MaxLogged = 1000

// A Limit describes how much is admitted, and by which algorithm. Its rate is the exact ratio
// Count/Per, which is never converted to floating point.
//
// The zero Limit is a token bucket with no rate and no burst, which denies everything. A Limit is a
// plain value that may be copied and read concurrently.
type Limit struct {
	// Algorithm determines the meaning of the other fields.
	Algorithm Algorithm
	// Count is the number of tokens that a token bucket or pacer gains per Per, from 0 (no refill)
	// to MaxTokens. For a calendar window it is the usage above which admissions are marked as
	// overage, from 0 to Burst. For other windows it equals Burst.
	Count int64
	// Per is the time in which Count tokens refill, or the length of a window. It is at least 1 ns,
	// except that it is 0 for a calendar window and may be 0 for a limit that does not refill.
	Per time.Duration
	// Burst is the capacity of a token bucket or window, from 0 to MaxTokens. A cost above it is
	// never admitted, so 0 denies everything. For a pacer it is the total cost that may be queued
	// ahead of a request, and 0 means that no request waits.
	Burst int64
	// MaxWait is the longest wait that a pacer assigns to a request. It is not negative, and is 0
	// for other algorithms.
	MaxWait time.Duration
	// Calendar is the period of a calendar window, and NoCalendar for other algorithms.
	Calendar Calendar
	// OwnerLoss selects the bucket's level after a failover. This package only stores it.
	OwnerLoss OwnerLoss
	// Durable requests that usage be persisted even if the window is short. See IsDurable.
	Durable bool
	// Starts is the day of the month, up to 31, on which a Month window starts. In a shorter month
	// it starts on the last day. 0 means the first.
	Starts uint8
	// Skipped marks a limit that a request is not checked against, such as one that its tier does
	// not have. It is only a placeholder for its Tag: the key keeps its current limit with that tag
	// (see Skipping), and decisions describe the other limits.
	Skipped bool
	// Zone is the IANA time zone of a calendar window, such as "Europe/Berlin". Empty means UTC.
	Zone string
	// Tag identifies the limit within its group, also across changes of the group: usage follows
	// the tag. Limits whose Tag is 0 are identified by position.
	Tag uint64
}

// Validate checks that l is within the ranges for which the arithmetic is exact. The error wraps
// ErrInvalidLimit and names the field and its range.
func (l Limit) Validate() error {
	switch {
	case l.Algorithm > CalendarWindow:
		return fmt.Errorf("%w: algorithm %d, want 0 to %d", ErrInvalidLimit, l.Algorithm, CalendarWindow)
	case l.Count < 0 || l.Count > MaxTokens:
		return fmt.Errorf("%w: count %d, want 0 to %d", ErrInvalidLimit, l.Count, int64(MaxTokens))
	case l.Burst < 0 || l.Burst > MaxTokens:
		return fmt.Errorf("%w: burst %d, want 0 to %d", ErrInvalidLimit, l.Burst, int64(MaxTokens))
	case l.OwnerLoss > LossFull:
		return fmt.Errorf("%w: owner loss rule %d, want 0 to %d", ErrInvalidLimit, l.OwnerLoss, LossFull)
	case l.Starts > 31 || l.Starts != 0 && l.Calendar != Month:
		return fmt.Errorf("%w: start day %d, want 1 to 31 and a monthly quota", ErrInvalidLimit, l.Starts)
	case l.Algorithm == CalendarWindow:
		return l.validateCalendar()
	case l.Calendar != NoCalendar || l.Zone != "":
		return fmt.Errorf("%w: %v with calendar period %v and time zone %q, want neither",
			ErrInvalidLimit, l.Algorithm, l.Calendar, l.Zone)
	case l.Per < 0 || l.Per == 0 && (l.Count != 0 || l.isWindow()):
		return fmt.Errorf("%w: %d tokens per %v, want a period above zero", ErrInvalidLimit, l.Count, l.Per)
	case l.MaxWait < 0 || l.MaxWait > 0 && l.Algorithm != Pacer:
		return fmt.Errorf("%w: %v with a maximum wait of %v, want 0 or more for a pacer and 0 otherwise",
			ErrInvalidLimit, l.Algorithm, l.MaxWait)
	case l.isWindow() && l.Count != l.Burst:
		return fmt.Errorf("%w: %v with count %d and burst %d, want them equal",
			ErrInvalidLimit, l.Algorithm, l.Count, l.Burst)
	}
	return nil
}

func (l *Limit) validateCalendar() error {
	switch {
	case l.Calendar == NoCalendar || l.Calendar > Year:
		return fmt.Errorf("%w: calendar period %d, want %d to %d", ErrInvalidLimit, l.Calendar, Minute, Year)
	case l.Per != 0 || l.MaxWait != 0:
		return fmt.Errorf("%w: %v with a period of %v and a maximum wait of %v, want 0 for both",
			ErrInvalidLimit, l.Algorithm, l.Per, l.MaxWait)
	case l.Count > l.Burst:
		return fmt.Errorf("%w: quota %d exceeds its hard limit %d", ErrInvalidLimit, l.Count, l.Burst)
	}
	if _, err := zoneCache(l.Zone); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidLimit, err)
	}
	return nil
}

// Overage returns how much a calendar window admits beyond its quota. It is 0 for other algorithms.
func (l *Limit) Overage() int64 {
	if l.Algorithm != CalendarWindow {
		return 0
	}
	return l.Burst - l.Count
}

// IsOverage reports whether an admission that leaves remaining tokens counts as overage.
func (l *Limit) IsOverage(remaining int64) bool {
	return remaining < l.Overage()
}

// isWindow reports whether l is a window of constant length, which excludes calendar windows.
func (l *Limit) isWindow() bool {
	return l.Algorithm == SlidingWindow || l.Algorithm == FixedWindow || l.Algorithm == FirstHitWindow
}

// IsLogged reports whether l records its admissions in a Log, as all sliding windows do.
func (l *Limit) IsLogged() bool { return l.Algorithm == SlidingWindow }

// Reduced returns l in canonical form. For example, a token bucket of 600 per minute becomes 1 per
// 100 ms. Equivalent limits reduce to equal values, so they can be interned.
func (l Limit) Reduced() Limit {
	switch {
	case l.Algorithm == CalendarWindow:
		if l.Zone == "UTC" {
			l.Zone = ""
		}
		if l.Starts == 1 {
			l.Starts = 0
		}
		return l
	case l.isWindow():
		return l
	case l.Count == 0:
		l.Per = 0
		return l
	}
	a, b := uint64(l.Count), uint64(l.Per)
	for b != 0 {
		a, b = b, a%b
	}
	l.Count, l.Per = l.Count/int64(a), l.Per/time.Duration(a)
	return l
}

// Capacity returns how many requests of cost 1 can be admitted at one instant, at most MaxTokens.
// That is the burst, or for a pacer a full queue plus the request that proceeds at once.
func (l Limit) Capacity() int64 {
	if l.Algorithm != Pacer {
		return l.Burst
	}
	if l.Count == 0 {
		return 0
	}
	queue, _ := l.maxBacklog()
	return min(queue+1, MaxTokens)
}

// Most returns the largest cost that l can ever admit, which is normally the burst. A pacer admits
// any cost, and delays the following requests accordingly.
func (l Limit) Most() int64 {
	if l.Algorithm == Pacer && l.Count > 0 {
		return MaxTokens
	}
	return l.Burst
}

// DurableWindow is the window length from which usage is worth keeping across a restart of the
// whole cluster.
const DurableWindow = time.Hour

// IsDurable reports whether usage is persisted on nodes that have a disk: Durable is set, the
// window is at least DurableWindow, or the limit never refills.
func (l Limit) IsDurable() bool { return l.Durable || l.Window() >= DurableWindow || l.NeverRefills() }

// NeverRefills reports whether l is a lifetime allowance: a token bucket with a burst but no rate, or credits.
func (l Limit) NeverRefills() bool {
	return l.Algorithm == TokenBucket && l.Count == 0 && (l.Burst > 0 || l.IsCredit())
}

// Window returns the window that the RateLimit-Policy header reports. A month counts as 31 days and
// a year as 366. For a token bucket it is the time to refill from empty, and for a pacer the time
// to drain a full queue. Both are rounded up, and are 0 if the limit has no rate.
func (l Limit) Window() time.Duration {
	switch l.Algorithm {
	case TokenBucket:
		return l.timeFor(uint64(l.Burst), 0)
	case Pacer:
		return l.timeFor(uint64(l.Capacity()), 0)
	case CalendarWindow:
		return l.Calendar.longest()
	default:
		return l.Per
	}
}

// timeFor returns the time needed to refill tokens - frac/Per tokens, which must not be negative.
// The result is rounded up to whole nanoseconds and saturates at about 292 years. It is 0 if l has
// no rate, so callers must handle that case first.
func (l *Limit) timeFor(tokens, frac uint64) time.Duration {
	if l.Count == 0 {
		return 0
	}
	hi, lo := bits.Mul64(tokens, uint64(l.Per))
	lo, borrow := bits.Sub64(lo, frac, 0)
	hi -= borrow
	if hi >= uint64(l.Count) {
		return math.MaxInt64
	}
	if l.Count == 1 { // true of most reduced limits
		return time.Duration(min(lo, math.MaxInt64))
	}
	q, r := bits.Div64(hi, lo, uint64(l.Count))
	if r != 0 {
		q++
	}
	return time.Duration(min(q, math.MaxInt64))
}
