package model

import (
	"math"
	"math/big"
	"slices"
	"time"
)

// A counter is the usage of one key under one limit name, as one algorithm and window count it.
//
// The rules give only bounds for a late refund to a token bucket, and for rounding when its rate
// changes. So the usage lies between least and most, which are equal otherwise.
type counter struct {
	model       *Model
	limit       Limit // as last checked against
	least, most *big.Rat
	rate        *big.Rat // what drains in a nanosecond; zero unless the limit is a token bucket
	charges     []*charge
}

type charge struct {
	at     time.Time
	amount int64
	before *big.Rat // the least usage just before it
}

// checkAgainst applies a limit to a key. That does not change usage, except that another algorithm
// or window starts with the usage so far, capped at the new limit and taken now. Earlier windows are
// kept while any has usage, so that a reversal loses nothing.
func (m *Model) checkAgainst(id limitID, l Limit) *counter {
	all, c := m.usage[id], &counter{model: m, limit: l, least: rat(0), most: rat(0), rate: rat(0)}
	if i := slices.IndexFunc(all, func(c *counter) bool { return c.limit.sameWindow(l) }); i >= 0 {
		c, all = all[i], slices.Concat(all[:i], all[i+1:])
	} else if len(all) > 0 {
		c.add(all[0].roundedUp(l.capacity()))
	}
	m.usage[id], c.limit = append([]*counter{c}, all...), l
	if len(all) > 0 && !slices.ContainsFunc(m.usage[id], func(c *counter) bool { return !c.isAtMost(rat(0)) }) {
		m.usage[id] = []*counter{c}
	}
	if l.rate().Cmp(c.rate) > 0 {
		c.setRate(l.rate())
	}
	return c
}

// charge adds to every window of a name, so that alternating between them gains nothing. A bucket
// drains at the fastest rate it has been checked against, until it is charged below its burst.
func (m *Model) charge(id limitID, amount int64) {
	if amount <= 0 {
		return
	}
	if c := m.usage[id][0]; c.limit.rate().Cmp(c.rate) < 0 && c.isAtMost(minus(rat(c.limit.capacity()), epsilon)) {
		c.setRate(c.limit.rate())
		c.charges = nil // a bucket of fixed size cannot remember that they drained faster
	}
	for _, c := range m.usage[id] {
		c.add(amount)
	}
}

// add carries debt in full.
func (c *counter) add(amount int64) {
	c.charges = append(c.charges, &charge{c.model.now, amount, c.least})
	c.least, c.most = plus(c.least, rat(amount)), plus(c.most, rat(amount))
}

func (c *counter) subtract(amount *big.Rat) {
	c.least, c.most = minus(c.least, amount), minus(c.most, amount)
}

// setRate may round a fraction up, by what the new rate drains in one tick.
func (c *counter) setRate(rate *big.Rat) {
	c.rate = rate
	if !c.least.IsInt() || !c.most.IsInt() {
		c.most = plus(c.most, c.drains(c.model.Tick))
	}
}

func (c *counter) drains(d time.Duration) *big.Rat { return new(big.Rat).Mul(c.rate, rat(int64(d))) }

// advance drains a bucket and expires the charges of a window, after d has passed.
func (c *counter) advance(d time.Duration) {
	c.subtract(c.drains(d))
	for ; len(c.charges) > 0 && !c.limit.expiry(c.charges[0].at).After(c.model.now); c.charges = c.charges[1:] {
		c.subtract(rat(c.charges[0].amount))
	}
}

// refundReserved returns an unused amount to the windows that a name had at the reservation, of which
// the first is the reservation's own. A later window may have only a part of that charge. It gets back
// as much as the own window did, but ends no lower than the usage of that, capped at its limit.
func (m *Model) refundReserved(id limitID, windows []Limit, amount int64, at time.Time) {
	later := m.laterWindows(id, windows)
	ownUsage := func() int64 {
		i := slices.IndexFunc(m.usage[id], func(c *counter) bool { return c.limit.sameWindow(windows[0]) })
		if i < 0 || len(later) == 0 {
			return 0
		}
		return m.usage[id][i].roundedUp(math.MaxInt64)
	}
	before := ownUsage()
	for _, c := range m.usage[id] {
		if !slices.Contains(later, c) {
			c.refund(amount, at)
		}
	}
	after := ownUsage()
	for _, c := range later {
		if lowest := min(after, c.limit.capacity()); before > after {
			c.refund(max(c.roundedUp(lowest+before-after)-lowest, 0), at)
		}
	}
}

// laterWindows returns the counters of a name that are in none of the given windows.
func (m *Model) laterWindows(id limitID, windows []Limit) []*counter {
	return slices.DeleteFunc(slices.Clone(m.usage[id]), func(c *counter) bool {
		return slices.ContainsFunc(windows, c.limit.sameWindow)
	})
}

func (c *counter) refund(amount int64, at time.Time) {
	if c.limit.isBucket() {
		c.refundBucket(rat(amount), at)
	} else if c.limit.expiry(at).After(c.model.now) {
		c.refundWindow(amount, at)
	}
}

// refundWindow takes the amount off the oldest charges since then, and the rest off the newest before.
func (c *counter) refundWindow(amount int64, at time.Time) {
	since := slices.DeleteFunc(slices.Clone(c.charges), func(ch *charge) bool { return ch.at.Before(at) })
	before := slices.Clone(c.charges[:len(c.charges)-len(since)])
	slices.Reverse(before)
	for _, ch := range append(since, before...) {
		part := min(amount, ch.amount)
		ch.amount, amount = ch.amount-part, amount-part
		c.subtract(rat(part))
	}
}

// refundBucket returns at least the amount less what the rate drains in the time since. If it knows
// the charge, it ends no lower than without it: it returns at most its lowest usage since then.
func (c *counter) refundBucket(amount *big.Rat, at time.Time) {
	atLeast, atMost := minus(amount, c.drains(c.model.now.Sub(at))), amount
	if !slices.ContainsFunc(c.charges, func(ch *charge) bool { return ch.at.Equal(at) }) {
		c.charges = nil
	}
	for _, ch := range c.charges {
		if ch.at.After(at) {
			atMost = slices.MinFunc([]*big.Rat{atMost, ch.before}, (*big.Rat).Cmp)
			ch.before = minus(ch.before, atMost)
		}
	}
	atMost = slices.MaxFunc([]*big.Rat{atMost, atLeast}, (*big.Rat).Cmp) // it may have been charged less
	c.least, c.most = minus(c.least, atMost), minus(c.most, atLeast)
}

// isAtMost reports whether the usage is at most n. If the bounds allow both answers, the model's
// Choose picks one, and the bounds are narrowed to it.
func (c *counter) isAtMost(n *big.Rat) bool {
	if c.least.Cmp(n) <= 0 && c.most.Cmp(n) > 0 {
		if c.model.Choose() {
			c.most = n
		} else {
			c.least, c.charges = plus(n, epsilon), nil
		}
	}
	return c.most.Cmp(n) <= 0
}

// roundedUp returns the usage in whole tokens, capped at a limit.
func (c *counter) roundedUp(limit int64) int64 {
	n := min(ceil(c.least), limit)
	for n < limit && !c.isAtMost(rat(n)) {
		n++
	}
	return n
}

// timeUntil returns how long the usage, at one of its bounds, takes to fall to a level.
func (c *counter) timeUntil(bound *big.Rat, level int64) (wait time.Duration) {
	excess := minus(bound, rat(level))
	if c.limit.isBucket() && excess.Sign() > 0 {
		return time.Duration(ceil(excess.Quo(excess, c.rate)))
	}
	for i, left := 0, ceil(excess); left > 0 && c.limit.InFlight == 0 && !c.limit.Prepaid; i++ {
		left, wait = left-c.charges[i].amount, c.limit.expiry(c.charges[i].at).Sub(c.model.now)
	}
	return wait
}

// rate returns what the limit drains in a nanosecond.
func (l Limit) rate() *big.Rat {
	if count, period := l.parse(); l.isBucket() {
		return big.NewRat(count, int64(periods[period]))
	}
	return rat(0)
}

// epsilon is less than any rate drains in a nanosecond.
var epsilon = big.NewRat(1, 1<<62)

func rat(n int64) *big.Rat        { return big.NewRat(n, 1) }
func plus(a, b *big.Rat) *big.Rat { return new(big.Rat).Add(a, b) }

// minus stops at zero.
func minus(a, b *big.Rat) *big.Rat {
	if a.Cmp(b) <= 0 {
		return rat(0)
	}
	return new(big.Rat).Sub(a, b)
}

func ceil(r *big.Rat) int64 { return -new(big.Int).Div(new(big.Int).Neg(r.Num()), r.Denom()).Int64() }
