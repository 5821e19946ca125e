package cell

import (
	"math"
	"math/bits"
	"time"
)

// Apply applies a valid operation other than Log. unix is the Unix time in nanoseconds.
func (p *Pair) Apply(o *Op, unix int64) (out Outcome) {
	switch c := &p[o.Index()]; o.Verb {
	case Delete:
		out.Cells, out.Denied = *p, !c.Exists
		*c = Cell{}
		return out
	case Set:
		if out.Denied = o.has(IfAbsent) && c.Exists; !out.Denied {
			*c = Cell{true, o.Amount, o.Life}
		}
	case Expire:
		if out.Denied = !c.Exists || o.has(IfAbsent) && c.Life != Forever; !out.Denied {
			*c = newCell(c.Value, o.Life)
		}
	case Count:
		out = c.count(o)
	case Block:
		out = p.block(o)
	case CountBelow:
		if out.Denied = o.Amount >= 0 && c.Value >= o.Limit; !out.Denied {
			out = c.count(o)
			out.Denied = false
		}
	case Flow:
		out = c.flow(o)
	case Refill:
		out = c.refill(o, unix)
	case Estimate:
		out = p.estimate(o)
	}
	out.Cells = *p
	return out
}

// newCell returns a counter, which does not exist unless life is positive.
func newCell(value int64, life time.Duration) Cell {
	if life <= 0 {
		return Cell{}
	}
	return Cell{true, value, life}
}

func (c *Cell) count(o *Op) Outcome {
	if o.has(IfPositive) && c.Value <= 0 {
		return Outcome{}
	}
	begins := !c.Exists || c.Life == Forever || o.has(EndsEarly) && c.Life < time.Millisecond
	amount := o.Amount
	if o.has(IfPositive) {
		amount = max(amount, -c.Value)
	}
	value := c.Value + amount
	if begins && o.has(Restart) {
		value = amount
	}
	if max(value, -value) > MaxValue {
		return Outcome{Fault: Overflow}
	}
	beyond := value > o.Limit
	switch {
	case begins, o.has(RenewAlways), o.has(RenewFromZero) && c.Value == 0, o.has(RenewBeyond) && beyond:
		c.Life = o.Life
	case o.has(BackOff) && beyond:
		c.Life = MaxLife
		if doublings := value - o.Limit - 1; o.Life <= MaxLife>>doublings {
			c.Life = o.Life << doublings
		}
	}
	c.Exists, c.Value = true, value
	return Outcome{Taken: amount, Began: begins, Denied: beyond}
}

func (p *Pair) block(o *Op) Outcome {
	hits, block := &p[0], &p[1]
	if block.Exists && block.Life < time.Millisecond { // the library starts over in the last millisecond of a block
		*p = Pair{}
	}
	out := hits.count(o)
	if out.Denied && !block.Exists {
		*block = Cell{true, 1, o.Span}
	}
	out.Denied = block.Exists
	return out
}

// TimeOf returns the time in which the bucket of a Flow refills the given tokens. It is rounded
// down, but is at least one nanosecond for a positive number.
func (o *Op) TimeOf(tokens int64) time.Duration {
	if tokens < 0 {
		return -o.TimeOf(-tokens)
	}
	return min(time.Duration(max(scaled(tokens, int64(o.Life), o.Rate), min(tokens, 1))), MaxLife)
}

// Left returns the whole tokens in the bucket of a Flow that will be full after untilFull.
func (o *Op) Left(untilFull time.Duration) int64 {
	room := o.TimeOf(o.Limit) - untilFull
	if room <= 0 {
		return 0
	}
	tokens := min(scaled(int64(room), o.Rate, int64(o.Life)), o.Limit)
	if tokens < o.Limit && o.TimeOf(tokens+1) <= room { // both times are rounded down
		tokens++
	}
	return tokens
}

// Wait returns the time until the bucket of a Flow admits the operation. It is zero or negative if
// the bucket admits it now.
func (o *Op) Wait(untilFull time.Duration) time.Duration {
	tokens := o.Amount
	if o.has(AtMost) {
		tokens = min(tokens, 1)
	}
	return min(untilFull, MaxLife) + o.TimeOf(tokens) - min(o.TimeOf(o.Limit)+o.Span, MaxLife)
}

func (c *Cell) flow(o *Op) Outcome {
	if o.Amount >= 0 && o.Wait(c.Life) > 0 {
		return Outcome{Denied: true}
	}
	taken, life := o.Amount, min(c.Life, MaxLife)+o.TimeOf(o.Amount)
	if empty := o.TimeOf(o.Limit); o.has(AtMost) && taken > 0 && life > empty {
		taken, life = o.Left(c.Life), empty // the library also consumes the fractional token
	}
	*c = newCell(o.Limit-o.Left(life), life)
	return Outcome{Taken: taken}
}

// refill applies a Refill. The counter stores the tokens that were missing at the last hit, and
// expires at the second when they are all back. So any node can tell from its time to live how many
// refills have happened since.
func (c *Cell) refill(o *Op, unix int64) Outcome {
	const second = int64(time.Second)
	refillsFor := func(tokens int64) int64 { return min((tokens+o.Rate-1)/o.Rate, int64(MaxLife)/second) }
	missing, untilNext := int64(0), second-(unix%second+second)%second
	if life := int64(min(c.Life, MaxLife)); life > 0 {
		done := max(refillsFor(c.Value)-(life+second-1)/second, 0)
		missing, untilNext = max(c.Value-done*o.Rate, 0), (life-1)%second+1
	}
	out := Outcome{Denied: o.Amount > 0 && missing+o.Amount > o.Limit}
	if !out.Denied {
		out.Taken, missing = o.Amount, max(missing+o.Amount, 0)
	}
	*c = newCell(missing, time.Duration((refillsFor(missing)-1)*second+untilNext))
	return out
}

// estimate applies an Estimate. A count lives for two windows, and serves as the previous count in
// the second.
func (p *Pair) estimate(o *Op) Outcome {
	current, previous := &p[0], &p[1]
	if current.Life > 0 && current.Life < o.Life {
		*previous, *current = *current, Cell{true, 0, min(current.Life+o.Life, MaxLife)}
	}
	switch {
	case o.Amount > 0 && p.estimated(o.Life)+o.Amount > o.Limit:
		return Outcome{Denied: true}
	case o.Amount > 0 && !current.Exists:
		*current = Cell{true, 0, min(2*o.Life, MaxLife)}
	}
	current.Value = max(current.Value+o.Amount, 0)
	return Outcome{Taken: o.Amount}
}

// estimated returns the current count plus the part of the previous one that is still in the
// window.
func (p *Pair) estimated(window time.Duration) int64 {
	return p[0].Value + scaled(max(p[1].Value, 0), int64(min(p[1].Life, window)), int64(window))
}

// scaled returns n*times/over, rounded down and saturating. No argument may be negative, and over
// must not be zero.
func scaled(n, times, over int64) int64 {
	hi, lo := bits.Mul64(uint64(n), uint64(times))
	if hi >= uint64(over) {
		return math.MaxInt64
	}
	q, _ := bits.Div64(hi, lo, uint64(over))
	return int64(min(q, math.MaxInt64))
}
