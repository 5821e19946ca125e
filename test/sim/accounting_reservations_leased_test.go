package sim

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// hotReservedGroups are keys that are asked for so often that their tokens are lent.
func hotReservedGroups() (groups []*fleetGroup) {
	for i := range 3 {
		rule := policy.UnreachableLocal
		if i%2 == 0 {
			rule = policy.UnreachableDeny
		}
		groups = append(groups, &fleetGroup{policy: fmt.Sprintf("tokens-%v", rule), key: fmt.Sprint(i), perSec: 700, unreachable: rule, unit: "tokens",
			limits: []bucket.Limit{{Count: 1, Per: 24 * time.Hour, Burst: 1e8}}})
	}
	return groups
}

func newLeasedReserver(t *testing.T, seed uint64, nodes int) *reserver {
	s := &reserver{plain: true, fleet: newFleet(t, seed, hotReservedGroups(), func(c *node.Config) { c.Deadline = 50 * time.Millisecond })}
	for i := range nodes {
		s.start(name(i))
	}
	s.fleet.settle()
	return s
}

// burned is what was lost of leases, at nodes that have ended as well.
func (s *reserver) burned() (tokens int64) {
	for _, m := range s.those(func(*member) bool { return true }) {
		tokens += m.Stats().Table.Leases.Burned
	}
	return tokens
}

// TestLeasedReservationsAreExact: leases pay for reservations while partitions move, nodes leave and join, and connections are cut, and in the end each bucket lacks
// what was used, to the token.
func TestLeasedReservationsAreExact(t *testing.T) {
	machine.Heavy(t)
	for seed := range fleetSeeds(t) {
		synctest.Test(t, func(t *testing.T) {
			s := newLeasedReserver(t, seed, 3)
			s.run(seed, func(r *rand.Rand) {
				next := 3
				for range 6 {
					time.Sleep(time.Duration(500+r.IntN(1000)) * time.Millisecond)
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
							time.Sleep(time.Duration(r.IntN(300*(1+r.IntN(2)*9))) * time.Millisecond) // some cuts outlast a lease
							s.network.Heal(a, b)
						}
					}
				}
			})
			burned := s.burned()
			for i, g := range s.groups {
				if lacks := s.lacks(i); lacks < 0 || lacks > 1+s.slack[i]+burned {
					t.Errorf("seed %d: %s/%s lacks %d more than was used, and leases have lost %d", seed, g.policy, g.key, lacks, burned)
				}
			}
			if s.leased < s.admitted/2 {
				t.Errorf("seed %d: leases have paid for %d of %d reservations", seed, s.leased, s.admitted)
			}
			t.Logf("seed %d: %d admitted, %d by leases, %d settled, %d burned", seed, s.admitted, s.leased, s.settled, burned)
		})
	}
}

// leaseMoment is in how much time a lease is spent that no copy of the owner's ledger has: the lease itself, and a moment before the copy.
const leaseMoment = 600 * time.Millisecond

// TestLeasedReservationsSurviveCrashes: nodes die, and no more is admitted than what was lent and booked in the last moment before. What a node had on lease is lost.
func TestLeasedReservationsSurviveCrashes(t *testing.T) {
	machine.Heavy(t)
	for seed := range fleetSeeds(t) {
		synctest.Test(t, func(t *testing.T) {
			s := newLeasedReserver(t, seed, 4)
			tooMuch, burned := make([]int64, len(s.groups)), int64(0)
			s.run(seed, func(r *rand.Rand) {
				for range 3 {
					time.Sleep(time.Duration(1000+r.IntN(1000)) * time.Millisecond)
					m := s.living()[r.IntN(4)]
					s.crashNow(m)
					s.mu.Lock()
					for _, c := range s.recent {
						if time.Since(c.at) < leaseMoment {
							tooMuch[c.group] += c.tokens
						}
					}
					s.mu.Unlock()
					burned += m.Stats().Table.Leases.Burned
					time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)
					s.start(m.name)
					s.fleet.settle()
				}
			})
			burned += s.burned()
			var most, least int64
			for i, g := range s.groups {
				lacks := s.lacks(i)
				if lacks < -tooMuch[i]-s.slack[i] || lacks > 1+s.slack[i]+burned {
					t.Errorf("seed %d: %s/%s lacks %d more than was used; crashes may have cost %d, and leases have lost %d", seed, g.policy, g.key, lacks, tooMuch[i], burned)
				}
				most, least = max(most, lacks), min(least, lacks)
			}
			t.Logf("seed %d: %d admitted, %d by leases, %d settled, %d burned; off by %d to %d", seed, s.admitted, s.leased, s.settled, burned, least, most)
		})
	}
}

// leaseTo asks one node for reservations of a key until a lease pays for them. It returns the owner of the key.
func (s *reserver) leaseTo(m *member, g *fleetGroup) (owner string) {
	req := policy.ReserveRequest{Request: g.request(), Begin: true}
	for range 500 {
		req.Costs = map[string]int64{"tokens": 20}
		r, err := m.Reserve(s.t.Context(), req)
		if err != nil || !r.Allowed {
			s.t.Fatalf("%+v, %v", r, err)
		}
		if r.DecidedBy == policy.Owner {
			owner = r.Node
		}
		if _, err := m.Settle(s.t.Context(), r.ID, map[string]int64{"tokens": 20}); err != nil {
			s.t.Fatal(err)
		}
		s.note(0, 20, true)
		time.Sleep(2 * time.Millisecond)
	}
	return owner
}

// away returns a group of which another node is the owner.
func (s *reserver) away(m *member) *fleetGroup {
	is := s.groups[0]
	for i := range 100 {
		g := &fleetGroup{policy: is.policy, key: fmt.Sprint("away", i), unit: is.unit, limits: is.limits}
		look := g.request()
		look.CheckOnly = true
		if d, err := m.Check(s.t.Context(), look); err == nil && d.Node != m.name {
			return g
		}
	}
	s.t.Fatal("the node owns everything")
	return nil
}

// TestHolderBecomesOwner: what a node has on lease is not lost when it becomes the owner of the key.
func TestHolderBecomesOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLeasedReserver(t, 1, 2)
		s.counts = make([]int64, len(s.groups))
		m := s.living()[0]
		s.groups[0] = s.away(m)
		owner := s.leaseTo(m, s.groups[0])
		s.loading.Go(func() { // it has a lease at all times
			for !s.stop.Load() {
				s.leaseTo(m, s.groups[0])
			}
		})
		s.leave(owner)
		time.Sleep(time.Second)
		s.stop.Store(true)
		s.loading.Wait()
		time.Sleep(5 * time.Second)
		if lacks, burned := s.lacks(0), m.Stats().Table.Leases.Burned; lacks != 0 || burned != 0 {
			t.Errorf("the key lacks %d more than was used, and %d have burned", lacks, burned)
		}
	})
}

// TestLeasedReservationOfLostNode: when the node whose lease has paid is gone, another may settle, and nothing is charged twice or comes back.
func TestLeasedReservationOfLostNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLeasedReserver(t, 1, 3)
		s.counts = make([]int64, len(s.groups))
		m := s.living()[0]
		s.groups[0] = s.away(m)
		s.leaseTo(m, s.groups[0])
		req := policy.ReserveRequest{Request: s.groups[0].request(), Begin: true}
		var ids []string
		for range 4 {
			req.Costs = map[string]int64{"tokens": 20}
			r, err := m.Reserve(t.Context(), req)
			if err != nil || r.DecidedBy != policy.Lease {
				t.Fatalf("%+v, %v", r, err)
			}
			ids = append(ids, r.ID)
		}
		if _, err := m.Settle(t.Context(), ids[0], map[string]int64{"tokens": 20}); err != nil {
			t.Fatal(err)
		}
		s.crash(m.name)
		time.Sleep(10 * time.Second)
		before := s.lacks(0)
		for i, c := range []struct{ used, charged int64 }{{20, 0}, {5, 0}, {50, 30}, {0, 0}} {
			if _, err := s.living()[1].Settle(t.Context(), ids[i], map[string]int64{"tokens": c.used}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			if now := s.lacks(0); now-before != c.charged {
				t.Errorf("settled with %d: %d are charged, want %d", c.used, now-before, c.charged)
			}
			before = s.lacks(0)
		}
	})
}

// TestLeasedReservationsNeverOverAdmit checks that lease-backed reservations under overload admit no more than
// one bucket with the true costs would, while partitions move and connections break. Tokens that return late
// must not be refunded in full.
func TestLeasedReservationsNeverOverAdmit(t *testing.T) {
	machine.Sweep(t)
	for seed := range fleetSeeds(t) {
		synctest.Test(t, func(t *testing.T) {
			limits := []bucket.Limit{
				{Count: 4000, Per: time.Second, Burst: 8000}, {Algorithm: bucket.FixedWindow, Count: 20_000, Per: 5 * time.Second, Burst: 20_000},
			}
			var groups []*fleetGroup
			for i, l := range limits {
				groups = append(groups, &fleetGroup{policy: fmt.Sprint("hot", i), key: "one", perSec: 500, unit: "tokens", unreachable: policy.UnreachableDeny, limits: []bucket.Limit{l}})
			}
			s := &reserver{plain: true, fleet: newFleet(t, seed, groups, func(c *node.Config) { c.Deadline = 50 * time.Millisecond })}
			for i := range 3 {
				s.start(name(i))
			}
			s.fleet.settle()
			s.run(seed, func(r *rand.Rand) {
				time.Sleep(2 * time.Second)
				s.start(name(3))
				time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
				s.network.Cut(name(0), name(1))
				time.Sleep(time.Duration(r.IntN(300)) * time.Millisecond)
				s.network.Heal(name(0), name(1))
				time.Sleep(time.Second)
				s.leave(name(r.IntN(3)))
				time.Sleep(time.Second)
			})
			for i, g := range s.groups {
				over, all := s.over(i)
				if over > 0 || all < g.limits[0].Burst {
					t.Errorf("seed %d: of %s %d of %d were used too much", seed, g.policy, over, all)
				}
			}
			t.Logf("seed %d: %d admitted, %d by leases", seed, s.admitted, s.leased)
		})
	}
}
