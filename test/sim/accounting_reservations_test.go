package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// reserver makes reservations of one fleet, as a gateway would, with everything that may go wrong, and notes what should count in the end.
type reserver struct {
	*fleet
	mu       sync.Mutex
	counts   []int64 // tokens that should be booked in the end, by group
	slack    []int64 // tokens that may count as well, because a caller has gone who did not know it
	recent   []change
	uses     []*use
	crashed  int64 // the sum of what crashes may have cost
	admitted int
	settled  int
	plain    bool // requests have no IDs, so that leases pay for them
	leased   int  // reservations that a lease has paid
}

// change is one of what a group should have booked.
type change struct {
	at     time.Time
	group  int
	tokens int64
}

// use is what was really used of tokens that were taken at some time between two instants.
type use struct {
	group        int
	asked, given time.Duration
	tokens       int64
}

const reservedLife = 4 * time.Second

// play makes one request: a check, or one that reserves, works and settles.
func (s *reserver) play(r *rand.Rand, i int) {
	if r.IntN(6) == 0 {
		s.check(r, i)
		return
	}
	g := s.groups[i]
	req := policy.ReserveRequest{Request: g.request(), Life: reservedLife, Begin: r.IntN(2) == 0}
	if !s.plain {
		req.ID = fmt.Sprint(r.Uint64())
	}
	hint := 1 + r.Int64N(50)
	req.Costs = map[string]int64{"tokens": hint}
	asked := time.Since(s.began)
	var before policy.Reservation
	sentBefore := false
	if !s.plain { // without an ID it would be another request
		before, sentBefore = unheard(s, r, func(ctx context.Context, m *member) (policy.Reservation, error) { return m.Reserve(ctx, req) })
	}
	res, ok := try(s, r, func(m *member) (policy.Reservation, error) { return m.Reserve(context.Background(), req) })
	if !ok || !res.Allowed {
		if before.Allowed { // the first node has answered after all
			try(s, r, func(m *member) (bool, error) { return true, m.Cancel(context.Background(), before.ID) })
		}
		return
	}
	total := res.Costs["tokens"]
	if before.Allowed { // the estimates may differ, and whichever reaches the owner second takes nothing more
		total = min(total, before.Costs["tokens"])
	}
	took := s.took(i, asked, total)
	if res.DecidedBy == policy.Lease {
		s.mu.Lock()
		s.leased++
		s.mu.Unlock()
	}
	if !req.Begin {
		time.Sleep(time.Duration(r.IntN(300)) * time.Millisecond)
		switch r.IntN(8) {
		case 0: // it is never heard of again
			took.tokens = 0
			return
		case 1:
			took.tokens = 0
			try(s, r, func(m *member) (bool, error) { return true, m.Cancel(context.Background(), res.ID) })
			return
		}
		begun, ok := try(s, r, func(m *member) (policy.Reservation, error) { return m.Begin(context.Background(), res.ID) })
		if !ok || !begun.Allowed {
			took.tokens = 0
			try(s, r, func(m *member) (bool, error) { return true, m.Cancel(context.Background(), res.ID) })
			return
		}
	}
	s.note(i, total, true)
	time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
	unsure := int64(0)
	if sentBefore { // another node may have reserved more
		unsure = hint - total
	}
	grown := new(use)
	if r.IntN(4) == 0 {
		more := total + 1 + r.Int64N(30)
		asked := time.Since(s.began)
		longer, ok := try(s, r, func(m *member) (policy.Reservation, error) {
			return m.Extend(context.Background(), res.ID, map[string]int64{"tokens": more})
		})
		if ok && longer.Allowed {
			s.note(i, more-total, false)
			grown = s.took(i, asked, more-total)
			total = more
		} else if longer.Degraded { // the owner may have heard it all the same
			unsure += more - total
		}
	}
	if r.IntN(10) == 0 { // nobody settles
		s.unsure(i, unsure)
		return
	}
	used := r.Int64N(total + 10)
	took.tokens = min(took.tokens, used) // what is more than was reserved was never admitted
	grown.tokens = min(grown.tokens, used-took.tokens)
	for range 1 + r.IntN(2) { // perhaps twice
		if _, ok := try(s, r, func(m *member) (policy.Settlement, error) {
			return m.Settle(context.Background(), res.ID, map[string]int64{"tokens": used})
		}); !ok {
			s.t.Error("a reservation could not be settled")
		}
	}
	s.note(i, used-total, false)
	s.mu.Lock()
	s.settled++
	s.mu.Unlock()
}

// check makes one request whose cost is known, perhaps with an ID, and then perhaps twice.
func (s *reserver) check(r *rand.Rand, i int) {
	req, cost := s.groups[i].request(), 1+r.Int64N(20)
	req.Costs = map[string]int64{"tokens": cost}
	asked := time.Since(s.began)
	ask := func(ctx context.Context, m *member) (policy.Decision, error) { return m.Check(ctx, req) }
	var before policy.Decision
	sentBefore := false
	if r.IntN(3) > 0 || len(s.groups[i].with) > 0 { // of several keys without an ID something may stay taken if messages are lost
		req.ID = fmt.Sprint(r.Uint64())
		before, sentBefore = unheard(s, r, ask)
	}
	d, ok := try(s, r, func(m *member) (policy.Decision, error) { return ask(context.Background(), m) })
	switch {
	case d.Allowed || before.Allowed:
		s.took(i, asked, cost)
		s.note(i, cost, true)
	case !ok || d.Degraded || sentBefore: // it may count
		s.unsure(i, cost)
	}
}

// unheard has a request be sent to some node now and then, by somebody who does not wait for long.
func unheard[T any](s *reserver, r *rand.Rand, ask func(ctx context.Context, m *member) (T, error)) (answer T, sent bool) {
	ready := s.ready()
	if r.IntN(4) > 0 || len(ready) == 0 || s.plain { // without an ID it would be another request
		return answer, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(r.IntN(5000))*time.Microsecond)
	defer cancel()
	if a, err := ask(ctx, ready[r.IntN(len(ready))]); err == nil {
		answer = a
	}
	return answer, true
}

// try asks one node after the other until one answers.
func try[T any](s *reserver, r *rand.Rand, ask func(m *member) (T, error)) (answer T, ok bool) {
	for range 20 {
		ready := s.ready()
		if len(ready) == 0 {
			time.Sleep(50 * time.Millisecond)
			continue
		}
		a, err := ask(ready[r.IntN(len(ready))])
		if err == nil {
			return a, true
		}
		time.Sleep(10 * time.Millisecond)
	}
	return answer, false
}

// of returns a group, and those that it is decided with.
func (s *reserver) of(i int) []int {
	all := []int{i}
	for _, w := range s.groups[i].with {
		all = append(all, slices.Index(s.groups, w))
	}
	return all
}

func (s *reserver) note(i int, tokens int64, admitted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.of(i) {
		s.recent = append(s.recent, change{time.Now(), i, max(tokens, -tokens)})
		s.counts[i] += tokens
	}
	if admitted {
		s.admitted++
	}
}

// unsure says that tokens may count, or may not.
func (s *reserver) unsure(i int, tokens int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.of(i) {
		s.slack[i] += tokens
	}
}

// took notes that tokens were taken, all of which will be used unless the caller says otherwise.
func (s *reserver) took(i int, asked time.Duration, tokens int64) *use {
	u := &use{i, asked, time.Since(s.began), tokens}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uses = append(s.uses, u)
	return u
}

// crashNow ends a node without a word. What was said within the last moment may be lost with it.
func (s *reserver) crashNow(m *member) {
	s.crash(m.name)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.recent {
		if time.Since(c.at) < time.Duration(moment) {
			s.slack[c.group] += c.tokens
			s.crashed += c.tokens
		}
	}
}

// begin takes something of each bucket for good. Else one might be full for a moment and taken from in the same instant, which happens in virtual time, and what
// was taken then would not come back.
func (s *reserver) begin() {
	for i, g := range s.groups {
		req := g.request()
		req.Costs = map[string]int64{"tokens": max(1, g.limits[0].Burst/10)}
		d, err := s.living()[0].Check(s.t.Context(), req)
		if err != nil || !d.Allowed {
			s.t.Fatalf("%+v, %v", d, err)
		}
		s.note(i, req.Costs["tokens"], false)
	}
}

// run makes reservations of all groups until what happens has happened, and compares what is booked with what should be.
func (s *reserver) run(seed uint64, happens func(r *rand.Rand)) {
	s.counts, s.slack = make([]int64, len(s.groups)), make([]int64, len(s.groups))
	s.begin()
	for i, g := range s.groups {
		if g.idle {
			continue
		}
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		s.loading.Go(func() {
			for !s.stop.Load() {
				time.Sleep(time.Duration(r.ExpFloat64() / g.perSec * float64(time.Second)))
				one := rand.New(rand.NewPCG(r.Uint64(), 1))
				s.loading.Go(func() { s.play(one, i) })
			}
		})
	}
	happens(rand.New(rand.NewPCG(seed, 77)))
	s.fleet.settle()
	s.stop.Store(true)
	s.loading.Wait()
	time.Sleep(reservedLife + 5*time.Second)
}

// lacks returns by how much more a bucket is down than what was used.
func (s *reserver) lacks(i int) int64 {
	look := s.groups[i].request()
	look.CheckOnly = true
	d, err := s.living()[0].Check(s.t.Context(), look)
	if err != nil || d.Degraded {
		s.t.Fatalf("%+v, %v", d, err)
	}
	return d.Limit - d.Remaining - min(s.counts[i], d.Limit) // a debt is not seen
}

func reservedGroups(burst int64) (groups []*fleetGroup) {
	for i := range 12 {
		rule := policy.UnreachableLocal
		if i%2 == 0 {
			rule = policy.UnreachableDeny
		}
		groups = append(groups, &fleetGroup{policy: fmt.Sprintf("tokens-%v", rule), key: fmt.Sprint(i), perSec: 20, unreachable: rule, unit: "tokens",
			limits: []bucket.Limit{{Count: 1, Per: 24 * time.Hour, Burst: burst}}, consistency: policy.Direct})
	}
	// Users have little, and share much: what they are refused has to come back there.
	all := &fleetGroup{policy: "all", attribute: "s", key: "one", idle: true, unreachable: policy.UnreachableDeny, unit: "tokens", consistency: policy.Direct,
		limits: []bucket.Limit{{Count: 1, Per: 24 * time.Hour, Burst: burst}}}
	for i := range 4 {
		groups = append(groups, &fleetGroup{policy: "user", key: fmt.Sprint(i), perSec: 10, unreachable: policy.UnreachableDeny, unit: "tokens", with: []*fleetGroup{all},
			limits: []bucket.Limit{{Count: 1, Per: 24 * time.Hour, Burst: 500}}, consistency: policy.Direct})
	}
	return append(groups, all)
}

// TestReservationsAreExact: partitions move, nodes leave and join, messages are lost, and in the end each bucket lacks what was used, to the token.
func TestReservationsAreExact(t *testing.T) {
	machine.Sweep(t)
	for seed := range fleetSeeds(t) {
		synctest.Test(t, func(t *testing.T) {
			s := &reserver{fleet: newFleet(t, seed, reservedGroups(1e6), func(c *node.Config) { c.Deadline = 50 * time.Millisecond })}
			for i := range 3 {
				s.start(name(i))
			}
			s.fleet.settle()
			s.run(seed, func(r *rand.Rand) {
				next := 3
				for range 12 {
					time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
					switch living := s.living(); r.IntN(4) {
					case 0:
						s.start(name(next))
						next++
					case 1:
						if len(living) > 3 {
							s.leave(living[r.IntN(len(living))].name)
						}
					default:
						a, b := living[r.IntN(len(living))].name, living[r.IntN(len(living))].name
						if a != b {
							s.network.Cut(a, b)
							time.Sleep(time.Duration(r.IntN(300)) * time.Millisecond)
							s.network.Heal(a, b)
						}
					}
				}
			})
			for i, g := range s.groups {
				if lacks := s.lacks(i); lacks < 0 || lacks > 1+s.slack[i] { // what flowed in meanwhile does not come back, and is rounded
					t.Errorf("seed %d: %s/%s lacks %d more than was used", seed, g.policy, g.key, lacks)
				}
			}
			t.Logf("seed %d: %d admitted, %d settled", seed, s.admitted, s.settled)
		})
	}
}

// TestReservationsSurviveCrashes: nodes die, and no more is lost or admitted than what was said in the last moment before.
func TestReservationsSurviveCrashes(t *testing.T) {
	machine.Heavy(t)
	for seed := range fleetSeeds(t) {
		synctest.Test(t, func(t *testing.T) {
			s := &reserver{fleet: newFleet(t, seed, reservedGroups(1e6), func(c *node.Config) { c.Deadline = 50 * time.Millisecond })}
			for i := range 4 {
				s.start(name(i))
			}
			s.fleet.settle()
			s.run(seed, func(r *rand.Rand) {
				for range 5 {
					time.Sleep(time.Duration(1000+r.IntN(1000)) * time.Millisecond)
					m := s.living()[r.IntN(4)]
					s.crashNow(m)
					time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)
					s.start(m.name)
					s.fleet.settle()
				}
			})
			var most, all int64
			for i, g := range s.groups {
				lacks := s.lacks(i)
				if lacks < -s.slack[i] || lacks > 1+s.slack[i] {
					t.Errorf("seed %d: %s/%s lacks %d more than was used; crashes may have cost %d", seed, g.policy, g.key, lacks, s.slack[i])
				}
				most, all = max(most, lacks, -lacks), all+max(lacks, -lacks)
			}
			t.Logf("seed %d: %d admitted, %d settled; off by %d at most, %d in all, of %d that crashes may have cost", seed, s.admitted, s.settled, most, all, s.crashed)
		})
	}
}

// TestReservationsNeverOverAdmit checks that the usage of refilling buckets and of windows never exceeds what
// one bucket with the true costs would admit, plus the allowance for crashes. Policies and overrides are lowered
// during the run.
func TestReservationsNeverOverAdmit(t *testing.T) {
	for seed := range fleetSeeds(t) {
		synctest.Test(t, func(t *testing.T) {
			s := &reserver{fleet: newFleet(t, seed, refillingGroups(), func(c *node.Config) { c.Deadline = 50 * time.Millisecond })}
			for i := range 4 {
				s.start(name(i))
			}
			s.fleet.settle()
			s.newPolicies(rand.New(rand.NewPCG(seed, 12)))
			s.newLimits(rand.New(rand.NewPCG(seed, 13)))
			story := ""
			s.run(seed, func(r *rand.Rand) {
				time.Sleep(2 * time.Second)
				for _, u := range drawUpsets(r, seed%2 == 0) {
					story += u.name + ", "
					u.do(s.fleet)
					time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
				}
			})
			for i, g := range s.groups {
				over, all := s.over(i)
				if over > g.faulted[0] {
					t.Errorf("seed %d: %s/%s: %d of %d were used too much, of which faults allow %d; %s", seed, g.policy, g.key, over, all, g.faulted[0], story)
				}
				if all < g.limits[0].Burst/4 {
					t.Errorf("seed %d: %s/%s: %d were used, which shows nothing", seed, g.policy, g.key, all)
				}
			}
		})
	}
}

func refillingGroups() (groups []*fleetGroup) {
	add := func(g *fleetGroup, l bucket.Limit) *fleetGroup {
		g.unreachable, g.unit, g.limits = policy.UnreachableDeny, "tokens", []bucket.Limit{l}
		groups = append(groups, g)
		return g
	}
	all := add(&fleetGroup{policy: "all", attribute: "s", key: "one", idle: true, perSec: 20}, bucket.Limit{Count: 60, Per: time.Second, Burst: 600})
	for i := range 4 {
		add(&fleetGroup{policy: "user", key: fmt.Sprint(i), perSec: 5, with: []*fleetGroup{all}}, bucket.Limit{Count: 30, Per: time.Second, Burst: 200})
		add(&fleetGroup{policy: "alone", key: fmt.Sprint(i), perSec: 5}, bucket.Limit{Count: 20, Per: time.Second, Burst: 200})
		add(&fleetGroup{policy: "window", key: fmt.Sprint(i), perSec: 3}, bucket.Limit{Algorithm: bucket.FixedWindow, Count: 200, Per: 5 * time.Second, Burst: 200})
	}
	return groups
}

// over returns by how much more was used of a group than one bucket would have admitted, and how much that is in all.
func (s *reserver) over(i int) (over, all int64) {
	limit := s.groups[i].limits[0]
	var uses []*use
	for _, u := range s.uses {
		if slices.Contains(s.of(u.group), i) {
			uses = append(uses, u)
			all += u.tokens
		}
	}
	if limit.Algorithm == bucket.FixedWindow {
		windows := map[int64]int64{}
		for _, u := range uses {
			window := func(at time.Duration) int64 { return s.began.Add(at).UnixNano() / int64(limit.Per) }
			if w := window(u.asked); w == window(u.given) {
				windows[w] += u.tokens
				over = max(over, windows[w]-limit.Burst)
			}
		}
		return over, all
	}
	slices.SortFunc(uses, func(a, b *use) int { return cmp.Compare(a.given, b.given) })
	one, spread := newReference(limit, 0), time.Duration(0)
	for _, u := range uses {
		one.admit(bucket.Instant(u.given), u.tokens, 0)
		spread = max(spread, u.given-u.asked) // it was taken at some time in between
	}
	return one.over() - int64(spread.Seconds()*float64(limit.Count)/limit.Per.Seconds()) - 1, all
}
