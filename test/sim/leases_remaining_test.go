package sim

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// eachVisitor runs do for some new keys at once. They begin at different phases of the reports.
func (s *site) eachVisitor(n int, do func(i int, key string)) {
	var visitors sync.WaitGroup
	for i := range n {
		visitors.Go(func() {
			time.Sleep(time.Duration(i) * time.Second / time.Duration(n))
			do(i, s.newKey())
		})
	}
	visitors.Wait()
}

// Allowances, leases and the owner take turns at deciding the requests of one connection.
func TestRemainingAtOneNodeRisesOnlyByRefill(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		requests := []policy.Request{visit, codeVisit, {Policy: "pair"}, {Policy: "quota"}, {Policy: "banning"}}
		s := newSite(t, nil, requests...)
		s.eachVisitor(150, func(i int, key string) {
			random, m, req := draw(1, "visitor", i), s.ready()[i%3], requests[i%len(requests)]
			gap := []time.Duration{ms, 30 * ms, 200 * ms}[random.IntN(3)]
			var last, beforeLast policy.Decision
			var lastAsked, askedBefore time.Time
			for range 70 {
				time.Sleep(time.Duration(random.Int64N(int64(2 * gap))))
				req.Cost = []int64{1, 1, 1, 1, 1, 1, 2, 5}[random.IntN(8)]
				req.CheckOnly = random.IntN(10) == 0
				asked := time.Now()
				d := s.check(m, req, key)
				refilled := func(from policy.Decision, at time.Time) int64 {
					if !d.Refills || at.IsZero() {
						return from.Remaining
					}
					return from.Remaining + 1 + int64(time.Since(at))*d.Limit/int64(d.Window)
				}
				most := refilled(last, lastAsked)
				if gap == ms { // one answer of the owner may omit a lease that is on its way to this node
					most = max(most, refilled(beforeLast, askedBefore))
				}
				if d.Allowed && !req.CheckOnly {
					most -= req.Cost
				}
				if last.Policy == d.Policy && d.Remaining > most {
					t.Errorf("%s: remaining went from %d (%s) to %d (%s) in %v, at a cost of %d",
						req.Policy, last.Remaining, last.DecidedBy, d.Remaining, d.DecidedBy, time.Since(lastAsked), req.Cost)
				}
				beforeLast, askedBefore = last, lastAsked
				last, lastAsked = d, asked
			}
		})
	})
}

func TestObedientClientsAreNotDenied(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		least := policy.Request{Policy: "least"}
		s := newSite(t, nil, visit, least)
		s.start(name(3)) // three holders have the whole pool
		time.Sleep(5 * time.Second)
		nodes := s.ready()
		s.eachVisitor(80, func(i int, key string) {
			req := []policy.Request{visit, least}[i/len(nodes)%2]
			random := draw(1, "visitor", i)
			admit := func(how string, m *member, cost int64) (remaining int64) {
				d := s.check(m, withCost(req, cost), key)
				if !d.Allowed {
					t.Errorf("a client that %s is denied: %+v", how, d)
				}
				return d.Remaining
			}
			switch home := nodes[i%len(nodes)]; i / 20 {
			case 0:
				for admit("stays on one node", home, 1) > 0 {
				}
			case 1:
				for n := 0; admit("visits all nodes", nodes[n%len(nodes)], 1) > 0; n++ {
					time.Sleep(8 * ms) // too slow for leases, which may deny early
				}
			case 2:
				for range 1 + random.IntN(20) {
					admit("has just begun", home, 1)
				}
				admit("takes all that remains", home, admit("has just begun", home, 1))
			default:
				for range 110 {
					if d := s.check(home, req, key); !d.Allowed {
						time.Sleep(d.RetryAfter + 5*ms) // a renewal in flight can prolong a deny lease by its round trip
						admit("has waited for retry_after", home, 1)
					}
				}
			}
		})
	})
}

// No answer shows the shares of other nodes. So the owner stops a request before those would use up the key.
func TestRemainingIsExactBeforeADenial(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		least := policy.Request{Policy: "least"}
		s := newSite(t, nil, least)
		s.start(name(3))
		time.Sleep(5*time.Second + 100*ms - time.Duration(time.Now().Nanosecond())) // just after the reports
		key := s.newKey()
		var owner *member
		var remaining int64
		for _, m := range s.ready() {
			for range 8 {
				if d := s.check(m, least, key); d.DecidedBy == policy.Owner {
					owner = s.get(d.Node)
				}
			}
		}
		for range 16 {
			remaining = s.check(owner, least, key).Remaining
		}
		if remaining != 0 {
			t.Errorf("%d tokens remain after the whole burst", remaining)
		}
	})
}

// Bursts need both kinds of allowances back, and checks of two keys hold tokens that the other's owner recalls.
func TestNoRecallTimesOutWithoutFailures(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		requests := []policy.Request{visit, {Policy: "pair"}}
		s := newSite(t, nil, requests...)
		s.eachVisitor(60, func(i int, key string) {
			random, req := draw(1, "visitor", i), requests[i%2]
			for range 3 {
				time.Sleep(time.Duration(random.Int64N(int64(4 * time.Second))))
				gap := []time.Duration{1, ms, 100 * ms}[random.IntN(3)]
				var burst sync.WaitGroup
				for range []int{8, 30}[random.IntN(2)] {
					time.Sleep(time.Duration(random.Int64N(int64(gap))))
					m, cost := s.ready()[random.IntN(3)], []int64{1, 1, 1, 2, 9, 50}[random.IntN(6)]
					burst.Go(func() { s.check(m, withCost(req, cost), key) })
				}
				burst.Wait()
			}
		})
		for _, m := range s.ready() {
			if n := m.Stats().AllowanceTimeouts; n > 0 {
				t.Errorf("%d recalls of %s have timed out", n, m.name)
			}
		}
	})
}

// A token that a recall has reported while it was held must come back if the other key denies its check.
// A refund that meets a hold may leave one token to refill, as the design of allowances states.
// That happens to about one visitor in 300, whereas one in six keeps a token if there is no refund.
func TestDeniedCheckReturnsARecalledToken(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, nil, visit, policy.Request{Policy: "pair"})
		var unrefunded atomic.Int64
		visitor := func(i int, key string) {
			m := s.ready()[i%3]
			s.check(m, withCost(visit, 100), key)
			var denied sync.WaitGroup
			for n := range 6 {
				denied.Go(func() {
					time.Sleep(time.Duration(n) * ms)
					s.check(m, policy.Request{Policy: "pair"}, key)
				})
			}
			usage := func() string {
				u, err := s.ready()[(i+1)%3].Usage(context.Background(), policy.Request{Policy: "pair", Key: key})
				if err != nil {
					return err.Error()
				}
				return fmt.Sprint(u.Limits[0].Used)
			}
			usage() // recalls the shares
			denied.Wait()
			time.Sleep(20 * ms) // a late refund may leave a fraction of a token, which takes 100 ms to refill
			if used := usage(); used == "1" {
				unrefunded.Add(1)
			} else if used != "0" {
				t.Errorf("denied checks have used %s tokens", used)
			}
		}
		for range 3 {
			s.eachVisitor(30, visitor)
		}
		if n := unrefunded.Load(); n > 5 {
			t.Errorf("the denied checks of %d visitors have used a token", n)
		}
	})
}
