package bucket_test

import (
	"encoding/binary"
	"math/big"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket"
)

// largeWindows are sliding windows above MaxLogged, up to the largest there is.
var largeWindows = rapid.Custom(func(t *rapid.T) bucket.Limit {
	n := rapid.OneOf(rapid.Int64Range(bucket.MaxLogged+1, 5000), rapid.Int64Range(bucket.MaxLogged+1, bucket.MaxTokens)).Draw(t, "limit")
	return sliding(n, time.Duration(rapid.Int64Range(int64(time.Millisecond), int64(24*time.Hour)).Draw(t, "per")))
})

func newWindow(l bucket.Limit) *bucket.Group {
	g := &bucket.Group{Limits: []bucket.Limit{l}, States: make([]bucket.State, 1), Log: new(bucket.Log)}
	g.Start(start)
	return g
}

// TestEdgeOfLargeWindow: what was taken at the end of a second is still there at the beginning of the next.
func TestEdgeOfLargeWindow(t *testing.T) {
	g := newWindow(sliding(5000, sec))
	admitted := int64(0)
	take := func(at time.Duration, n int) {
		for range n {
			if d, _ := g.Take(start+bucket.Instant(at), 1); d.Allowed {
				admitted++
			}
		}
	}
	take(0, 1)
	take(990*ms, 4999)
	for at := sec + 10*ms; at < 1900*ms; at += 10 * ms {
		take(at, 100)
	}
	if admitted > 5001 {
		t.Errorf("%d admitted within 0.91 s of a limit of 5,000/s", admitted-1)
	}
}

// TestLargeWindowAdmitsNoMore plays random takes, refunds and moves to another node, and adds up what was admitted in each window that there is:
// never more than the limit. The log stays short.
func TestLargeWindowAdmitsNoMore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := largeWindows.Draw(t, "window")
		g := newWindow(l)
		now := start
		type admission struct {
			at   bucket.Instant
			cost int64
		}
		var all []admission
		var d bucket.Decision
		for range rapid.IntRange(1, 150).Draw(t, "calls") {
			now += bucket.Instant(rapid.OneOf(
				rapid.Int64Range(0, int64(l.Per)/50), rapid.Int64Range(0, int64(l.Per)), rapid.Just(int64(d.RetryAfter)),
			).Draw(t, "step"))
			switch call := rapid.IntRange(0, 19).Draw(t, "call"); {
			case call == 0:
				g = moved(t, g, now, rapid.Bool().Draw(t, "entries"))
			case call < 5 && len(all) > 0:
				i := rapid.IntRange(0, len(all)-1).Draw(t, "refund")
				g.RefundTaken(now, all[i].at, 0, all[i].cost, nil, nil)
				all = append(all[:i], all[i+1:]...)
			default:
				cost := rapid.OneOf(
					rapid.Int64Range(1, 10), rapid.Int64Range(1, l.Burst/10), rapid.Int64Range(1, l.Burst), rapid.Just(max(d.Remaining, 1)),
				).Draw(t, "cost")
				if d, _ = g.Take(now, cost); d.Allowed {
					all = append(all, admission{now, cost})
				}
			}
			if n := g.Log.Used(); n > 2*2*17 { // a move leaves up to 17 more, and large ones count as two
				t.Fatalf("%d entries", n)
			}
		}
		for i, first := range all {
			sum := int64(0)
			for _, a := range all[i:] {
				if a.at-first.at < bucket.Instant(l.Per) {
					sum += a.cost
				}
			}
			if sum > l.Burst {
				t.Fatalf("%d admitted within %v, want at most %d", sum, l.Per, l.Burst)
			}
		}
	})
}

// moved returns the group as another node reads it, whose clock shows another time.
func moved(t *rapid.T, g *bucket.Group, now bucket.Instant, entries bool) *bucket.Group {
	g.Refill(now, 0)
	b := g.AppendCounters(nil, 0, now)
	if entries {
		b = g.AppendState(nil, 0, now)
	}
	read := newWindow(g.Limits[0])
	if rest, err := read.ReadState(b, 0, now); err != nil || len(rest) > 0 {
		t.Fatal(rest, err)
	}
	if got, had := read.States[0].Tokens, g.States[0].Tokens; got > had {
		t.Fatalf("%d left after a move, of %d", got, had)
	}
	return read
}

// TestLargeWindowKeepsTheRate: requests that come evenly at nine tenths of the limit are all admitted, but for a tenth of a window at the most when
// the key moves to another node. Who always asks for more than there is gets nine tenths or more.
func TestLargeWindowKeepsTheRate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := sliding(rapid.SampledFrom([]int64{2000, 5000, 1e6, 1e15}).Draw(t, "limit"), rapid.SampledFrom([]time.Duration{sec, time.Hour}).Draw(t, "per"))
		steps := rapid.SampledFrom([]int64{100, 200}).Draw(t, "requests in a window")
		moves := rapid.IntRange(0, 3).Draw(t, "moves")
		for _, offered := range []int64{9, 10, 30} {
			g := newWindow(l)
			admitted, denied := int64(0), int64(0)
			for i := range 10 * steps {
				now := start + bucket.Instant(int64(l.Per)/steps*i)
				if moves > 0 && i%(10*steps/int64(moves)) == steps/2 {
					g = moved(t, g, now, false)
				}
				cost := l.Burst / steps * offered / 10
				if d, _ := g.Take(now, cost); d.Allowed {
					admitted += cost
				} else {
					denied += cost
				}
			}
			switch {
			case offered == 9 && denied > int64(moves)*l.Burst/10:
				t.Fatalf("%d denied of %d, at nine tenths of the rate, with %d moves", denied, admitted+denied, moves)
			case offered > 9 && admitted < 9*l.Burst:
				t.Fatalf("%d admitted in ten windows of %d", admitted, l.Burst)
			}
		}
	})
}

// TestCountersCountNoLess: what earlier versions read counts as much as what it was written of, or more, from then on.
func TestCountersCountNoLess(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := largeWindows.Draw(t, "window")
		g := newWindow(l)
		now := start
		for range rapid.IntRange(1, 40).Draw(t, "takes") {
			now += bucket.Instant(rapid.Int64Range(0, int64(l.Per)/8).Draw(t, "step"))
			g.Take(now, rapid.OneOf(rapid.Int64Range(1, 10), rapid.Int64Range(1, l.Burst)).Draw(t, "cost"))
		}
		if rapid.Bool().Draw(t, "debt") {
			g.Debit(now, l.Burst, nil)
		}
		g.Refill(now, 0)
		count, before, ago := countersOf(t, g.AppendCounters(nil, 0, now))
		for range 20 {
			at := rapid.Int64Range(0, int64(l.Per)-1).Draw(t, "later")
			counted := count + scaled(before, int64(l.Per)-ago-at, int64(l.Per))
			d, _ := g.Look(now+bucket.Instant(at), 0)
			if left := l.Burst - counted; left > d.Remaining && d.Remaining > 0 || ago != 0 {
				t.Fatalf("%d and %d, begun %d ns ago, leave %d after %d ns, want no more than %d", count, before, ago, left, at, d.Remaining)
			}
		}
	})
}

// countersOf reads a state as earlier versions do.
func countersOf(t *rapid.T, b []byte) (count, before, ago int64) {
	for _, into := range []*int64{&count, &before, &ago} {
		v, n := binary.Uvarint(b)
		if n <= 0 || v > 2*bucket.MaxTokens {
			t.Fatalf("%x", b)
		}
		*into, b = int64(v), b[n:]
	}
	return count, before, ago
}

// scaled is part/whole of a number, rounded up.
func scaled(n, part, whole int64) int64 {
	r := new(big.Rat).Mul(rat(n), big.NewRat(part, whole))
	up := floor(r.Neg(r))
	return up.Neg(up).Int64()
}

// TestLargeWindowAllocatesNothing: neither does one whose counts need more than 32 bits, once there is room for them.
func TestLargeWindowAllocatesNothing(t *testing.T) {
	for _, n := range []int64{5000, 1e15} {
		g, now := newWindow(sliding(n, sec)), start
		take := func() {
			now += bucket.Instant(10 * ms)
			g.Take(now, n/64)
		}
		for range 1000 {
			take()
		}
		if allocs := testing.AllocsPerRun(1000, take); allocs != 0 {
			t.Errorf("%d/s: %v allocations", n, allocs)
		}
	}
}
