package sim

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/middleware"
)

const sitePolicies = `
version: 1
policies:
  visit: {key: [k], pausable: true, limits: {requests: 100/min}, tiers: {pro: {limits: {requests: 1000/min}}}}
  two: {key: [k], limits: [{name: minute, rate: 100/min}, {name: peak, rate: 10/s, burst: 50}]}
  pair: {key: [k], limits: {requests: 600/min}, with: [visit]}
  banning: {key: [k], block_for: 1m, limits: {requests: 100/min}}
  tiered: {key: [k], limits: {requests: 100/min}, tiers: {free: {limits: {requests: 10/min}}}}
  slow: {key: [k], limits: {requests: {rate: 59/min, burst: 100}}}
  least: {key: [k], limits: {requests: {rate: 60/min, burst: 48}}}
  small: {key: [k], limits: {requests: {rate: 100/min, burst: 47}}}
  quota: {key: [k], limits: {requests: {quota: 100000/day}}}
  mixed: {key: [k], limits: [{name: minute, rate: 100/min}, {name: day, quota: 100000/day}]}
  direct: {key: [k], consistency: direct, limits: {requests: 100/min}}
  closed: {key: [k], on_unreachable: deny, limits: {requests: 100/min}}
`

var standingKeys = flag.Int("standing-keys", 40_000, "the overrides and busy keys of TestStandingListIsBounded")

// A site is three nodes whose visitors come once, so that only standing allowances can decide them.
type site struct {
	*shop
	visitors atomic.Int64
}

// newSite returns when the nodes have had visitors for some seconds, under each of the requests.
func newSite(t *testing.T, change func(*node.Config), requests ...policy.Request) *site {
	s := &site{shop: startNodes(t, sitePolicies, change)}
	s.loading.Go(func() {
		for !s.stop.Load() {
			time.Sleep(37 * ms)
			for _, m := range s.ready() {
				for _, req := range requests {
					if !s.idle.Load() {
						s.loading.Go(func() { _, _ = m.Check(context.Background(), forKey(req, s.newKey())) })
					}
				}
			}
		}
	})
	time.Sleep(12 * time.Second)
	return s
}

var (
	visit     = policy.Request{Policy: "visit"}
	codeVisit = policy.Request{Policy: "in code", Limit: &visits}
)

func forKey(req policy.Request, key string) policy.Request {
	if req.Limit != nil {
		req.Key = key
	} else {
		req.Attributes = map[string]string{"k": key, "tier": req.Attributes["tier"]}
	}
	return req
}

func withCost(req policy.Request, cost int64) policy.Request {
	req.Cost = cost
	return req
}

func (s *site) newKey() string { return fmt.Sprint("v", s.visitors.Add(1)) }

func (s *site) check(m *member, req policy.Request, key string) policy.Decision {
	s.t.Helper()
	d, err := m.Check(context.Background(), forKey(req, key))
	if err != nil || d.Degraded {
		s.t.Errorf("%s/%s at %s: %+v, %v", req.Policy, key, m.name, d, err)
	}
	return d
}

// localPercent returns how many checks of new keys need no message.
func (s *site) localPercent(req policy.Request) (local int) {
	for i := range 100 {
		m := s.ready()[i%len(s.ready())]
		if d := s.check(m, req, s.newKey()); d.DecidedBy == policy.Lease || d.Node == m.name {
			local++
		}
	}
	return local
}

// spend returns a new key, of which each node has admitted two tokens. Two of the nodes have not reported that.
func (s *site) spend(req policy.Request) (key string, holders []*member) {
	s.t.Helper()
	time.Sleep(1100*ms - time.Duration(time.Now().Nanosecond())) // just after the reports
	key = s.newKey()
	for _, m := range s.ready() {
		s.check(m, req, key)
		if s.check(m, req, key).DecidedBy == policy.Lease {
			holders = append(holders, m)
		}
	}
	if len(holders) != 2 {
		s.t.Fatalf("%d nodes have a standing allowance for %s, want 2", len(holders), req.Policy)
	}
	return key, holders
}

// admitted counts the checks of a key that the nodes admit in turn, until each has denied one.
func (s *site) admitted(req policy.Request, key string) (n int64) {
	nodes := s.ready()
	for i, denied := 0, 0; denied < len(nodes); i++ {
		if s.check(nodes[i%len(nodes)], req, key).Allowed {
			n++
			denied = 0
		} else {
			denied++
		}
	}
	return n
}

func TestStandingAllowancesDecideNewKeys(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		with := []policy.Request{visit, codeVisit, {Policy: "two"}}
		without := []policy.Request{{Policy: "login", Limit: &bucket.Limit{Count: 5, Per: time.Minute, Burst: 5}}}
		for _, name := range []string{"tiered", "slow", "small", "quota", "mixed", "direct", "closed", "banning"} {
			without = append(without, policy.Request{Policy: name})
		}
		s := newSite(t, nil, append(with, without...)...)
		for _, req := range with {
			if local := s.localPercent(req); local < 100 {
				t.Errorf("%s: only %d %% of the checks need no message", req.Policy, local)
			}
		}
		for _, req := range append(without, withCost(visit, 2)) {
			if local := s.localPercent(req); local > 55 {
				t.Errorf("%s, cost %d: %d %% of the checks need no message", req.Policy, req.Cost, local)
			}
		}
	})
}

func TestRouteThatFailsClosedHasNoStandingAllowance(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, nil)
		for _, m := range s.ready() {
			limiter, err := limit.New(limit.Config{Using: m.Node})
			if err != nil {
				t.Fatal(err)
			}
			limiter.Limit("100/min", limit.Named("closed route"), limit.With(middleware.Options{FailClosed: true}))
		}
		closed := policy.Request{Policy: "closed route", Limit: &visits}
		var open, failClosed int
		for range 12 {
			time.Sleep(time.Second)
			open, failClosed = s.localPercent(codeVisit), s.localPercent(closed)
		}
		if open < 100 || failClosed > 55 {
			t.Errorf("%d %% of the checks need no message, and %d %% with FailClosed", open, failClosed)
		}
	})
}

func TestStandingAllowancesNeedManyKeys(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, nil)
		for i := range 200 {
			time.Sleep(100 * ms)
			if d := s.check(s.ready()[i%3], visit, fmt.Sprint(i%14)); d.DecidedBy != policy.Owner {
				t.Fatalf("one of a few keys got %+v", d)
			}
		}
	})
}

func TestOperationsSeeStandingUsage(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newSite(t, nil, visit), t.Context()
		// Each returns what is left afterwards.
		for what, operation := range map[string]func(m *member, key string) (int64, error){
			"checks": func(*member, string) (int64, error) { return 94, nil },
			"a large cost": func(m *member, key string) (int64, error) {
				s.check(m, withCost(visit, 95), key)
				return 94, nil
			},
			"a refund": func(m *member, key string) (int64, error) {
				s.check(m, policy.Request{Policy: "visit", Cost: 6, Refund: true}, key)
				return 100, nil
			},
			"a request ID": func(m *member, key string) (int64, error) {
				s.check(m, policy.Request{Policy: "visit", Cost: 90, ID: key}, key)
				return 4, nil
			},
			"a reset": func(m *member, key string) (int64, error) {
				_, err := m.Reset(ctx, policy.ResetRequest{Policy: "visit", Key: key})
				return 100, err
			},
			"an override": func(m *member, key string) (int64, error) {
				lowered := policy.KeyLimits{Policy: "visit", Key: key, Text: "limits: {requests: 8/min}"}
				return 2, m.SetLimits(ctx, []policy.KeyLimits{lowered})[0].Err
			},
			"a reading": func(m *member, key string) (int64, error) {
				usage, err := m.Usage(ctx, policy.Request{Policy: "visit", Key: key})
				if err != nil {
					return 0, err
				}
				used, err := usage.Limits[0].Used.Int64()
				return 100 - used, err
			},
			"a pause": func(m *member, key string) (int64, error) {
				_, err := m.Pause(ctx, policy.Request{Policy: "visit", Key: key}, 10*time.Second)
				return 0, err
			},
		} {
			for i := range 3 { // at the owner and at the holders
				key, _ := s.spend(visit)
				want, err := operation(s.ready()[i], key)
				if err != nil {
					t.Fatalf("%s: %v", what, err)
				}
				if got := s.admitted(visit, key); got != want {
					t.Errorf("after %s at node %d, %d checks are admitted, want %d", what, i, got, want)
				}
			}
		}
	})
}

func TestSmallerLimitSeesStandingUsage(t *testing.T) {
	machine.Sweep(t)
	for i := range 3 {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, nil, visit, codeVisit)
			key, _ := s.spend(codeVisit)
			smaller := policy.Request{Policy: codeVisit.Policy, Limit: &bucket.Limit{Count: 8, Per: time.Minute, Burst: 8}}
			s.check(s.ready()[i], smaller, key)
			if got := s.admitted(smaller, key); got != 1 {
				t.Errorf("a smaller rate in code admits %d more, want 1", got)
			}

			key, _ = s.spend(visit)
			s.apply("policies: {visit: {key: [k], limits: {requests: 8/min}}}")
			s.check(s.ready()[i], visit, key)
			if got := s.admitted(visit, key); got != 1 {
				t.Errorf("an edited policy admits %d more, want 1", got)
			}
		})
	}
}

// A key keeps its usage when its limit is raised, so the new limit's holders must not find it unlisted.
func TestRaisedLimitKeepsUsage(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		slow := policy.Request{Policy: "slow"}
		s := newSite(t, nil, visit, slow)
		s.check(s.ready()[0], withCost(slow, 100), "ann")
		s.apply("policies: {slow: {key: [k], limits: {requests: {rate: 60/min, burst: 100}}}}")
		time.Sleep(5 * time.Second)
		if local := s.localPercent(slow); local < 100 {
			t.Errorf("only %d %% of the checks need no message", local)
		}
		if got := s.admitted(slow, "ann"); got < 4 || got > 5 {
			t.Errorf("%d checks are admitted after 5 s, want the refill", got)
		}
	})
}

// A policy with bans has no standing allowances, but an edit may add them while usage is unreported.
func TestBanFollowsStandingUsage(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, nil, visit)
		key, _ := s.spend(visit)
		s.apply("policies: {visit: {key: [k], block_for: 1m, limits: {requests: 100/min}}}")
		if got := s.admitted(visit, key); got != 94 {
			t.Errorf("%d checks are admitted, want 94", got)
		}
		time.Sleep(55 * time.Second)
		if got := s.admitted(visit, key); got > 0 {
			t.Errorf("%d checks of a banned key are admitted", got)
		}
	})
}

// Visitors send bursts at all nodes, while these are replaced one by one.
func TestStandingAllowancesAreExact(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		pair := policy.Request{Policy: "pair"}
		s := newSite(t, nil, visit, codeVisit, pair)
		var visitors sync.WaitGroup
		var local, denied atomic.Int64
		for i := range machine.Some(t, 12, 12, 90) {
			visitors.Go(func() {
				random, req, key := draw(1, "visitor", i), []policy.Request{visit, codeVisit, pair}[i%3], s.newKey()
				central := bucket.Full(&visits, 0)
				for range 6 {
					time.Sleep(time.Duration(random.Int64N(int64(6 * time.Second))))
					gap := time.Duration(random.Int64N(int64(20 * ms)))
					for range []int{1, 5, 30, 130}[random.IntN(4)] {
						time.Sleep(gap)
						nodes := s.ready()
						d := s.check(nodes[random.IntN(len(nodes))], req, key)
						now := bucket.Instant(time.Since(s.began))
						if !d.Allowed {
							denied.Add(1)
							continue
						}
						// The answer has taken a few milliseconds, in which the owner's bucket may have been ahead.
						central.Refill(&visits, now)
						if central.Tokens--; central.Look(&visits, now+bucket.Instant(20*ms), 0).ResetAfter > time.Minute {
							t.Errorf("%s/%s is admitted beyond one bucket: %+v", req.Policy, key, d)
						}
						if d.Remaining > central.Tokens+49 {
							t.Errorf("%s/%s has %d remaining, and one bucket %d", req.Policy, key, d.Remaining, central.Tokens)
						}
						if d.DecidedBy == policy.Lease {
							local.Add(1)
						}
					}
				}
			})
		}
		for i := range 3 {
			time.Sleep(5 * time.Second)
			s.start(name(3 + i))
			s.leave(name(i))
		}
		visitors.Wait()
		if local.Load() < 100 || denied.Load() < 100 {
			t.Errorf("%d checks were admitted locally and %d denied, too few to show anything", local.Load(), denied.Load())
		}
	})
}

func TestStandingRemainingDoesNotRise(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, nil, visit)
		var visitors sync.WaitGroup
		for i := range 20 {
			visitors.Go(func() {
				random, key := draw(1, "visitor", i), s.newKey()
				time.Sleep(time.Duration(i) * 50 * ms)
				for range 70 { // longer than a round of sweeps
					time.Sleep(time.Second)
					if d := s.check(s.ready()[random.IntN(3)], visit, key); d.Remaining != 99 {
						t.Errorf("a visitor with one request a second got %+v, want 99 remaining", d)
					}
				}
			})
		}
		visitors.Wait()
	})
}

func TestHolderOfStandingAllowanceCrashes(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, nil, visit)
		key, holders := s.spend(visit)
		s.crash(holders[0].name)
		const unreported, share = 2, 8
		if d := s.check(holders[1], withCost(visit, 94+unreported), key); d.Allowed || d.Never {
			t.Errorf("got %+v, although the holder may only be cut off", d)
		}
		if d := s.check(holders[1], withCost(visit, 94+unreported-share), key); !d.Allowed {
			t.Errorf("got %+v for tokens that were never promised", d)
		}
		time.Sleep(12 * time.Second)
		if got := s.admitted(visit, key); got != share+20 {
			t.Errorf("%d checks are admitted after the write-off, want %d", got, share+20)
		}
	})
}

// The share of a crashed holder exceeds these limits, under which it has admitted nothing.
func TestSmallLimitsIgnoreACrashedHolder(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, func(c *node.Config) { c.MaxOwners = 3 }, visit, codeVisit, policy.Request{Policy: "two"})
		guest := s.start(name(3))
		time.Sleep(5 * time.Second)
		if d := s.check(guest, codeVisit, s.newKey()); d.DecidedBy != policy.Lease {
			t.Fatalf("the guest has no standing allowance: %+v", d)
		}
		s.crash(guest.name)
		s.apply("policies: {visit: {key: [k], limits: {requests: 100/min}}, two: {key: [k], limits: [{name: minute, rate: 5/min}]}}")
		overridden := s.newKey()
		small := policy.KeyLimits{Policy: "visit", Key: overridden, Text: "limits: {requests: 5/min}"}
		if err := s.ready()[0].SetLimits(t.Context(), []policy.KeyLimits{small})[0].Err; err != nil {
			t.Fatal(err)
		}
		smallRate := perMinute(5, 5)
		for what, got := range map[string]int64{
			"a rate in code":   s.admitted(policy.Request{Policy: codeVisit.Policy, Limit: &smallRate}, s.newKey()),
			"an edited policy": s.admitted(policy.Request{Policy: "two"}, s.newKey()),
			"an override":      s.admitted(visit, overridden),
		} {
			if got != 5 {
				t.Errorf("%s of 5/min admits %d checks", what, got)
			}
		}
	})
}

func TestOwnerOfStandingAllowanceCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, nil, visit)
		key, holders := s.spend(visit)
		time.Sleep(200 * ms) // the owner's own usage is replicated
		for _, m := range s.ready() {
			if m != holders[0] && m != holders[1] {
				s.crash(m.name)
			}
		}
		time.Sleep(1500 * ms)
		if got := s.admitted(visit, key); got != 94+2-8 && got != 94+3-8 {
			t.Errorf("%d checks are admitted, want 94 and the refill, less the share of the crashed node", got)
		}
	})
}

// TestStandingListIsBounded gives the partitions more overrides, or more busy keys, than they list.
func TestStandingListIsBounded(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	for name, flood := range map[string]func(s *site, keys []string){
		"overrides": func(s *site, keys []string) {
			var all []policy.KeyLimits
			for _, key := range keys {
				all = append(all, policy.KeyLimits{Policy: "visit", Key: key, Text: "limits: {requests: 80/min}"})
			}
			for _, r := range s.ready()[0].SetLimits(s.t.Context(), all) {
				if r.Err != nil {
					s.t.Fatal(r.Err)
				}
			}
		},
		"busy keys": func(s *site, keys []string) {
			var checks sync.WaitGroup
			for first := range 500 {
				checks.Go(func() {
					for i := first; i < len(keys); i += 500 {
						s.check(s.ready()[i%3], withCost(visit, 20), keys[i])
					}
				})
			}
			checks.Wait()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, func(c *node.Config) { c.Store = nil }, visit)
				keys := make([]string, *standingKeys)
				for i := range keys {
					keys[i] = s.newKey()
				}
				flood(s, keys)
				for _, key := range []string{keys[len(keys)-1], keys[len(keys)-2]} {
					if got := s.admitted(visit, key); got != 80 {
						t.Errorf("%d checks of %s are admitted, want 80", got, key)
					}
				}
				time.Sleep(2 * time.Second)
				if local := s.localPercent(visit); local > 55 {
					t.Errorf("%d %% of the checks still need no message", local)
				}
				time.Sleep(100 * time.Second)
				if local := s.localPercent(visit); (local == 100) != (name == "busy keys") {
					t.Errorf("%d %% of the checks need no message later", local)
				}
			})
		})
	}
}

// With more holders than tokens, or with refunds of every check, nodes send at most a few more frames than without.
func TestStandingAllowancesCostNoMessages(t *testing.T) {
	machine.SkipRace(t)
	machine.Heavy(t)
	for what, c := range map[string]struct {
		guests  int
		refunds bool
		percent int64 // of the frames without
	}{"guests": {guests: 30, percent: 100}, "refunds": {refunds: true, percent: 125}} {
		frames := func(req policy.Request) (n int64) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, func(c *node.Config) {
					c.MaxOwners = 3
					c.Store = nil
				})
				var joining sync.WaitGroup
				for i := range c.guests {
					joining.Go(func() { s.start(name(3 + i)) })
				}
				joining.Wait()
				time.Sleep(10 * time.Second)
				count := func() int64 { return s.traffic.frames[callFrames].Load() + s.traffic.frames[checkFrames].Load() }
				n = -count()
				for range 300 {
					time.Sleep(100 * ms)
					for _, m := range s.ready() {
						s.loading.Go(func() {
							key := s.newKey()
							if s.check(m, req, key); c.refunds {
								s.check(m, policy.Request{Policy: req.Policy, Refund: true}, key)
							}
						})
					}
				}
				n += count()
			})
			return n
		}
		with, without := frames(visit), frames(policy.Request{Policy: "slow"})
		if t.Logf("%s: %d frames with standing allowances, and %d without", what, with, without); with > without*c.percent/100 {
			t.Error("they cost more than they save")
		}
	}
}

// TestRandomStandingAllowances is TestRandomAllowances for keys that are too slow for allowances of their own.
func TestRandomStandingAllowances(t *testing.T) {
	local, denied := 0, 0
	for seed := range uint64(max(*seeds, machine.Some(t, 2, 2, 10))) {
		synctest.Test(t, func(t *testing.T) {
			s := drawScenario(seed*100 + 50)
			for s.setup.nodes < 3 || s.setup.nodes > 5 {
				s = drawScenario(s.seed + 1)
			}
			const keys = 60
			s.setup.delay = roughDelay(min(s.usual, 20*ms), s.longest, s.longer/20, seed)
			s.setup.groups, s.shares, s.costs = nil, nil, nil
			for i := range keys {
				limits := []bucket.Limit{{Count: 4, Per: time.Second, Burst: 48}}
				s.setup.groups = append(s.setup.groups, &group{policy: "p", key: fmt.Sprint(i), limits: limits})
				s.shares = append(s.shares, []float64{0.1, 0.5 / (keys - 5)}[min(i/5, 1)])
				s.costs = append(s.costs, []int64{4, 1}[min(i/5, 1)])
			}
			s.setup.policies = policiesOf(s.setup.groups...)
			s.lasts *= 3
			s.moves = 0
			s.perSec = 70 // less than 20 from any node for any owner
			st, _ := random(t, s)
			local += st.all.admittedBy[policy.Lease]
			denied += st.all.checks - st.all.admitted
		})
	}
	if t.Logf("%d checks were admitted locally, and %d denied", local, denied); local < 50 || denied < 50 {
		t.Error("too few to show anything")
	}
}

// A node returns its standing allowances in a gap of more than 10 s. The next burst gets them back with its
// first checks, whenever it begins.
func TestBurstsGetStandingAllowances(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, nil, visit)
		s.idle.Store(true)
		m := s.ready()[0]
		for _, gap := range []time.Duration{0, 5100 * ms, 25100 * ms, 45100 * ms} {
			time.Sleep(gap + time.Second - time.Duration(time.Now().Nanosecond()))
			forwarded := 0
			for range 400 {
				if s.check(m, visit, s.newKey()).Node != m.name {
					forwarded++
				}
				time.Sleep(ms)
			}
			// A node needs about 20 keys to notice their variety, and then 32 checks for each of two owners.
			if forwarded > 110 || (gap < 10*time.Second && forwarded > 0) {
				t.Errorf("after %v, %d of 400 checks are forwarded", gap, forwarded)
			}
		}
	})
}
