package table

import (
	"errors"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
)

// TestRefund gives back what was taken, and no more than that.
func TestRefund(t *testing.T) {
	tb, ls := newTable(t, 1, 1<<20)
	g := intern(t, ls, perSecond(10, 10), perSecond(1, 100))
	refund := func(tokens int64, each ...int64) bucket.Decision {
		t.Helper()
		d, _, err := tb.Refund(0, idOf(1), g, 0, tokens, each...)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	if d := refund(5); !d.Allowed || d.Remaining != 10 || tb.Stats().Groups != 0 {
		t.Errorf("of a new key: %+v, %d groups, want all 10 and none", d, tb.Stats().Groups)
	}
	tb.Take(0, idOf(1), g, 0, 8)
	if d := refund(3); !d.Allowed || d.Remaining != 5 {
		t.Errorf("3 of 8: %+v, want 5 left", d)
	}
	if d := refund(4, 1, 4); d.Remaining != 6 {
		t.Errorf("one by one: %+v, want 6 left", d)
	}
	if d := refund(1000); d.Remaining != 10 || d.ResetAfter != 0 {
		t.Errorf("more than was taken: %+v, want all 10", d)
	}
	tb.Debit(0, idOf(1), g, 0, 15)
	if d := refund(3); d.Allowed || d.RetryAfter != 300*time.Millisecond {
		t.Errorf("in debt: %+v, want it to be 2 below zero", d)
	}
	tb.Close(0)
	if _, _, err := tb.Refund(0, idOf(1), g, 0, 1); !errors.Is(err, ErrClosed) {
		t.Errorf("of a closed partition: %v", err)
	}
}

// TestRefundWhileLeased checks that leased tokens are outstanding, and are not returned twice by a refund.
func TestRefundWhileLeased(t *testing.T) {
	l := newLending(t, perSecond(1000, 1000))
	now := l.heat("b")
	a := l.borrow("b", 1, now)
	if a.Tokens == 0 {
		t.Fatal("nothing was lent")
	}
	d, _, err := l.tb.Refund(1, l.id, l.g, now, 1000)
	if err != nil || d.Remaining != 1000-a.Tokens {
		t.Errorf("%d are left of 1000, while %d are lent; %v", d.Remaining, a.Tokens, err)
	}
}

// TestLateRefund: what a bucket has filled up since does not come back, and a busy one gives back all once its past is known.
func TestLateRefund(t *testing.T) {
	tb, ls := newTable(t, 1, 1<<20)
	g := intern(t, ls, perSecond(100, 100))
	take := func(now bucket.Instant, cost int64) (admitted int64) {
		t.Helper()
		d, _, err := tb.Take(0, idOf(1), g, now, cost)
		if err != nil {
			t.Fatal(err)
		}
		if d.Allowed {
			return cost
		}
		return 0
	}
	refund := func(now, taken bucket.Instant, tokens int64) int64 {
		t.Helper()
		d, _, err := tb.RefundTaken(0, idOf(1), g, now, taken, tokens)
		if err != nil {
			t.Fatal(err)
		}
		return d.Remaining
	}
	now := second
	for range 10 {
		take(now, 100)
		now += second
	}
	admitted := take(now, 100)
	for i := range bucket.Instant(10) {
		refund(now, second*(i+1), 100)
		admitted += take(now, 100)
	}
	if admitted != 100 {
		t.Errorf("%d are admitted at one instant, want 100", admitted)
	}
	if st := tb.Stats(); len(tb.parts[0].extras.histories) != 1 || st.Bytes <= minSlots*(headWords+stateWords)*wordBytes {
		t.Errorf("%d pasts, %d bytes, want one, and that it counts", len(tb.parts[0].extras.histories), st.Bytes)
	}
	for range 100 { // busy from now on: 1 in 10 ms
		now += second / 100
		take(now, 1)
	}
	if left := refund(now, now-second/2, 1); left != 1 {
		t.Errorf("%d left of a busy bucket after a refund of 1, want 1", left)
	}
	tb.Sweep(0, now+historyTTL)
	if n := len(tb.parts[0].extras.histories); n != 0 {
		t.Errorf("%d pasts are left", n)
	}
	tb.Clear(0)
	if st := tb.Stats(); st.Bytes != 0 {
		t.Errorf("%d bytes count, and nothing is there", st.Bytes)
	}
}

// spent is what was admitted and not given back.
type spent struct {
	at   bucket.Instant
	cost int64
}

// TestRefundsAsIfNeverTaken plays takes, leases, holds and refunds in any order. One bucket for each limit, asked only for what did not come
// back, would have admitted all of it.
func TestRefundsAsIfNeverTaken(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		tb, ls := newTable(t, 1, 1<<20)
		limits := []bucket.Limit{perSecond(100, 200), perSecond(300, 150)}[:rapid.IntRange(1, 2).Draw(rt, "limits")]
		g, err := ls.Intern(limits)
		if err != nil {
			rt.Fatal(err)
		}
		now := second
		var all []spent
		admit := func(cost int64) {
			all = append(all, spent{now, cost})
			for i := range limits {
				s := bucket.Full(&limits[i], second)
				for _, e := range all {
					if d := s.Take(&limits[i], e.at, e.cost); !d.Allowed {
						rt.Fatalf("%d were admitted at %v, but limit %d had %d left", e.cost, time.Duration(e.at), i, d.Remaining)
					}
				}
			}
		}
		var leased struct { // of another node
			id                lease.ID
			seq               uint64
			left, spent, ends int64
		}
		holds := uint64(0)
		for range rapid.IntRange(1, 100).Draw(rt, "steps") {
			now += bucket.Instant(rapid.SampledFrom([]int64{0, 1e6, 1e7, 1e8, 1e9, 3e9}).Draw(rt, "step"))
			cost := rapid.Int64Range(1, 100).Draw(rt, "cost")
			switch rapid.IntRange(0, 9).Draw(rt, "call") {
			case 0: // hot
				for range hotPerWindow + 1 {
					if _, err := tb.TakeFor(0, idOf(1), g, now, Asker{Name: "b", Leases: true}, 0); err != nil {
						rt.Fatal(err)
					}
				}
			case 1, 2:
				r := lease.Request{Number: lease.Number{Incarnation: 1, Seq: leased.seq + 1}, Demand: lease.Demand{Tokens: 500, Checks: 50}}
				if int64(now) < leased.ends {
					r.Lease, r.Spent, r.Left = leased.id, leased.spent, leased.left
				} else {
					leased.left, leased.spent = 0, 0
				}
				leased.seq++
				a, ok, err := tb.Lend(0, idOf(1), g, now, "b", r)
				if err != nil {
					rt.Fatal(err)
				}
				if ok && a.Tokens > 0 {
					if a.Lease != leased.id {
						leased.left, leased.spent = 0, 0
					}
					leased.id, leased.left, leased.ends = a.Lease, leased.left+a.Tokens, int64(now)+int64(a.TTL)
				}
			case 3, 4:
				if int64(now) < leased.ends && cost <= leased.left {
					leased.left, leased.spent = leased.left-cost, leased.spent+cost
					admit(cost)
				}
			case 5:
				holds++
				h := lease.HoldID{Node: 7, Number: holds}
				held, err := tb.Hold(0, idOf(1), g, now, Asker{}, h, time.Second, []int64{cost, cost}[:len(limits)])
				if err != nil {
					rt.Fatal(err)
				}
				if held.Decision.Allowed {
					ends := now + bucket.Instant(held.Life)
					now += bucket.Instant(rapid.SampledFrom([]int64{0, 1e7, 9e8, 2e9}).Draw(rt, "held for"))
					commit := rapid.Bool().Draw(rt, "commit") && now < ends
					if tb.EndHold(0, idOf(1), now, h, commit); commit {
						admit(cost)
					}
				}
			case 6, 7:
				if len(all) == 0 {
					break
				}
				e := &all[rapid.IntRange(0, len(all)-1).Draw(rt, "of")]
				back := min(cost, e.cost)
				taken := min(e.at, now-1) - bucket.Instant(rapid.SampledFrom([]int64{0, 1e6}).Draw(rt, "early"))
				if _, _, err := tb.RefundTaken(0, idOf(1), g, now, taken, back); err != nil {
					rt.Fatal(err)
				}
				e.cost -= back
			default:
				d, _, err := tb.Take(0, idOf(1), g, now, cost)
				if err != nil {
					rt.Fatal(err)
				}
				if d.Allowed {
					admit(cost)
				}
			}
		}
	})
}

// TestRefundAfterLeaseOrHold: a bucket that was full beside what was out has no room for what was taken before, also once that is spent.
func TestRefundAfterLeaseOrHold(t *testing.T) {
	hold := lease.HoldID{Node: 7, Number: 1}
	var lent lease.Answer
	for _, c := range []struct {
		name string
		out  func(l *lending, now bucket.Instant)                // takes something out
		ends func(l *lending, now bucket.Instant) bucket.Instant // has it spent, at the last moment
	}{
		{"a lease that burns", func(l *lending, now bucket.Instant) {
			if lent = l.borrow("b", 1, now); lent.Tokens == 0 {
				t.Fatal("nothing was lent")
			}
		}, func(_ *lending, now bucket.Instant) bucket.Instant {
			return now + bucket.Instant(lease.OwnerTTL) + second/100
		}},
		{"a lease whose tokens are reported", func(l *lending, now bucket.Instant) {
			lent = l.borrow("b", 1, now)
		}, func(l *lending, now bucket.Instant) bucket.Instant {
			now += 3 * second / 2
			l.tb.Lend(1, l.id, l.g, now, "b", lease.Request{
				Number: lease.Number{Incarnation: 1, Seq: 2}, Lease: lent.Lease, Spent: lent.Tokens, Close: true,
			})
			return now
		}},
		{"a hold that is committed", func(l *lending, now bucket.Instant) {
			held, err := l.tb.Hold(1, l.id, l.g, now, Asker{}, hold, lease.TTL, []int64{500})
			if err != nil || !held.Decision.Allowed {
				t.Fatal(held, err)
			}
		}, func(l *lending, now bucket.Instant) bucket.Instant {
			now += 3 * second / 2
			l.tb.EndHold(1, l.id, now, hold, true)
			return now
		}},
		{"a hold that nobody ends", func(l *lending, now bucket.Instant) {
			if held, err := l.tb.Hold(1, l.id, l.g, now, Asker{}, hold, lease.TTL, []int64{500}); err != nil || !held.Decision.Allowed {
				t.Fatal(held, err)
			}
		}, func(_ *lending, now bucket.Instant) bucket.Instant {
			return now + bucket.Instant(lease.OwnerTTL) + second/100
		}},
	} {
		l := newLending(t, perSecond(200, 1000))
		now := 20 * second
		if !strings.HasPrefix(c.name, "a hold") {
			now += l.heat("b")
		}
		take := func(cost int64) {
			if d, _, err := l.tb.Take(1, l.id, l.g, now, cost); err != nil || !d.Allowed {
				t.Fatalf("%s: %+v, %v", c.name, d, err)
			}
		}
		take(1)
		l.tb.RefundTaken(1, l.id, l.g, now, now-1, 1) // so it has a past
		taken := now
		take(300)
		now++
		c.out(l, now)
		now = c.ends(l, now)
		before, _, _ := l.tb.Look(1, l.id, l.g, now, 1)
		if before.Remaining > 950 {
			t.Fatalf("%s: %+v, want it not to be full", c.name, before)
		}
		d, _, err := l.tb.RefundTaken(1, l.id, l.g, now, taken, 300)
		if err != nil || d.Remaining > before.Remaining {
			t.Errorf("%s: %d are left after a refund, and %d before: want no more; %v", c.name, d.Remaining, before.Remaining, err)
		}
	}
}
