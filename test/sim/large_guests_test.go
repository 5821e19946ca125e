package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/access"
)

const guestPolicies = `
version: 1
api_keys: {}
policies:
  keyed: {key: [user], limits: {requests: 1000/s}}
`

func TestGuestsApplyRevocationsWithinASecond(t *testing.T) {
	machine.Sweep(t)
	withGuests(t, guestPolicies, func(t *testing.T, r *largeRun, owners, guests []*instance) {
		const keys = 40
		set := func(i int, user string) {
			key := policy.APIKey{Hash: policy.HashKey(fmt.Sprint("key", i)), User: user}
			if res := guests[0].SetAPIKeys(t.Context(), []policy.APIKey{key})[0]; res.Err != nil {
				t.Fatal(res.Err)
			}
		}
		want := func(i, n int) {
			t.Helper()
			req := policy.Request{Attributes: map[string]string{"api_key": fmt.Sprint("key", i)}}
			if got := admitting(t, guests, req); got != n {
				t.Fatalf("%d guests admit key %d, want %d", got, i, n)
			}
		}
		for i := range keys {
			set(i, fmt.Sprint("user", i))
		}
		for range 4 {
			guests[1].frames.Store(0)
			for i := range keys {
				want(i, len(guests))
			}
			time.Sleep(time.Second)
		}
		if frames := guests[1].frames.Load(); frames >= 2*keys {
			t.Errorf("%d frames for %d checks: a guest looks up keys that have not changed", frames, keys)
		}
		for i := range 8 {
			if i == 4 { // with the owner, some guests lose their informant
				r.kill(owners[:1])
				time.Sleep(600 * ms)
			}
			want(i, len(guests))
			set(i, "")
			time.Sleep(950 * ms)
			want(i, 0)
		}
		r.rounds++
		r.roll(true)
		guests = r.running()
		want(0, 0)
		for i := 8; i < keys; i++ {
			want(i, len(guests))
		}
	})
}

// TestIdleKeyWatchIsCheap has no guests. A stamp for each of the 1,021 partitions would take 27 kB a second.
func TestIdleKeyWatchIsCheap(t *testing.T) {
	machine.Sweep(t)
	testLargeFleet(t, 3, 0, func(r *largeRun) {
		in, ctx := r.running()[0], r.t.Context()
		if _, err := in.Apply(ctx, "limits", guestPolicies); err != nil {
			r.t.Fatal(err)
		}
		in.SetAPIKeys(ctx, []policy.APIKey{{Hash: policy.HashKey("key"), User: "ann"}})
		for range 4 {
			if d, err := in.Check(ctx, policy.Request{Attributes: map[string]string{"api_key": "key"}}); !d.Allowed {
				r.t.Fatalf("%+v, %v", d, err)
			}
			time.Sleep(time.Second)
		}
		in.callBytes.Store(0)
		time.Sleep(time.Second)
		r.t.Logf("%d bytes of calls a second", in.callBytes.Load())
		if in.callBytes.Load() > 2000 {
			r.t.Error("want at most 2,000, most of them for anti-entropy")
		}
	})
}

func TestGuestsConfirmOperatorsChanges(t *testing.T) {
	machine.Sweep(t)
	withGuests(t, "", func(t *testing.T, r *largeRun, _, guests []*instance) {
		r.wantViewsOfAll()
		if o, err := guests[0].Overview(t.Context(), ""); err != nil || o.Health.Alarm {
			t.Errorf("health at a guest: %+v, %v", o.Health, err)
		}
		if s, err := guests[0].UpgradeStatus(t.Context()); err != nil || len(s.Members) != 12 || len(s.Behind()) > 0 {
			t.Errorf("upgrade status: %+v, %v", s, err)
		}
		heal := r.partition(guests[8:])
		defer heal()
		b, err := guests[0].OpenBreaker(t.Context(), "daily", "test")
		if err != nil || len(b.Lack) != 1 || b.Lack[guests[8].name] == "" {
			t.Errorf("the breaker is missing at %v, %v; want the guest that is cut off", b.Lack, err)
		}
		if n := admitting(t, guests[:8], policy.Request{Policy: "daily", Key: "ann"}); n > 0 {
			t.Errorf("%d guests ignore the breaker", n)
		}
		blocked := policy.Request{Attributes: map[string]string{"ip": "203.0.113.7"}}
		s, err := guests[0].AddBlock(t.Context(), netip.MustParsePrefix("203.0.113.0/24"), time.Time{}, false)
		if n := admitting(t, guests[:8], blocked); err != nil || len(s.Missing) != 1 || n > 0 {
			t.Errorf("%d guests ignore the block, which is missing at %v, %v", n, s.Missing, err)
		}
		if _, _, err := guests[1].NewToken(t.Context(), access.Token{Name: "ops", Role: access.Admin}, true); err != nil {
			t.Fatal(err)
		}
		for _, in := range guests[:8] {
			if in.Tokens().Digest() != guests[1].Tokens().Digest() {
				t.Errorf("%s is missing the access token", in.name)
			}
		}
		time.Sleep(31 * time.Second)
		if links := guests[0].links.Load(); links != 3 {
			t.Errorf("a guest still has %d connections, want 3", links)
		}
	})
}

func TestGuestsSettleEachOthersReservations(t *testing.T) {
	machine.Sweep(t)
	const revision = `{version: 1, units: [requests, tokens],
  policies: {llm: {key: [k], limits: [{name: t, unit: tokens, quota: 1000000/month}]}}}`
	withGuests(t, revision, func(t *testing.T, _ *largeRun, owners, guests []*instance) {
		const calls = 500
		req := policy.Request{Policy: "llm", Key: "ann", Costs: map[string]int64{"tokens": 20}}
		for range calls {
			res, err := guests[1].Reserve(t.Context(), policy.ReserveRequest{Request: req})
			if err == nil {
				_, err = guests[2].Settle(t.Context(), res.ID, map[string]int64{"tokens": 10})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if guests[2].links.Load() <= guests[3].links.Load() {
			t.Error("no settlement was relayed, so no lease has backed a reservation")
		}
		time.Sleep(5 * time.Second)
		if d, err := owners[0].Check(t.Context(), req); err != nil || d.Remaining != 1000000-10*calls-20 {
			t.Errorf("%+v, %v; want %d tokens used", d, err, 10*calls+20)
		}
	})
}

// TestGuestsShareHasRoomForOneRequest also waits until gossip has dropped the other side, which must not
// enlarge the shares.
func TestGuestsShareHasRoomForOneRequest(t *testing.T) {
	withGuests(t, "", func(t *testing.T, r *largeRun, _, guests []*instance) {
		side := guests[:4]
		defer r.partition(side)()
		for i, cost := range []int64{1, 4, 1, 4} {
			req := policy.Request{Policy: "daily", Key: fmt.Sprint(i), Cost: cost}
			if first, second := admitting(t, side, req), admitting(t, side, req); first != len(side) || second > 0 {
				t.Errorf("round %d: %d and then %d guests admit, want all and none", i, first, second)
			}
			for cost := range int64(10) {
				req.Cost = cost + 1
				if n := admitting(t, side[:1], req); n > 0 {
					t.Errorf("round %d: a used share admits a cost of %d", i, req.Cost)
				}
			}
			if n := admitting(t, side, policy.Request{Policy: "exact", Key: "ann"}); n > 0 {
				t.Errorf("%d guests admit a limit that fails closed", n)
			}
			time.Sleep(4 * time.Second)
		}
	})
}

func TestGuestsRecoverFromLossOfAllOwners(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		const heal = time.Minute
		r := newLargeRun(t, cmp.Or(*seed, 1), 9, func(c *node.Config) {
			fewSeats(c)
			c.Heal = heal
		})
		time.Sleep(45 * time.Second) // all have seen each other in DNS
		owners, _ := r.roles()
		r.kill(owners)
		time.Sleep(clusterDNS.staleness() + 10*time.Second)
		r.probe(1)
		closed := policy.Request{Policy: "exact", Key: "ann"}
		if n := admitting(t, r.running(), closed); n > 0 {
			t.Errorf("%d instances admit a limit that fails closed before Heal", n)
		}
		time.Sleep(heal + 5*time.Second)
		_, guests := r.roles()
		if n := admitting(t, guests, closed); n != 2 {
			t.Errorf("after Heal, %d guests admit, want the burst of 2", n)
		}
	})
}

func TestGuestsCountTowardExpect(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		r := newLargeRun(t, 1, 0, func(c *node.Config) {
			fewSeats(c)
			c.Expect = 12
		})
		r.add(12)
		r.awaitSeats()
		r.probe(1)
	})
}

// TestGuestsJoinDespiteSlowHandshakes has the handshakes of instances that start together on a starved machine.
func TestGuestsJoinDespiteSlowHandshakes(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		r := newLargeRun(t, 1, 0, fewSeats)
		r.handshake = 3 * time.Second
		r.add(8)
		time.Sleep(30 * time.Second)
		r.probe(1)
	})
}

// Slow handshakes keep a new guest from the quorum, while DNS lists it already. Only its census needs lookups.
func TestWaitingGuestLooksUpOnlyForItsCensus(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		const seconds, censusesPerSecond = 4, 4
		r := newLargeRun(t, 1, 12, fewSeats)
		r.handshake = 9 * time.Second
		in := r.create("0", clusterDNS.staleness())
		for in.lookups.Load() == 0 {
			time.Sleep(100 * ms)
		}
		time.Sleep(3 * time.Second)
		before := in.lookups.Load()
		time.Sleep(seconds * time.Second)
		if n, want := in.lookups.Load()-before, int64(seconds*censusesPerSecond+1); n > want {
			t.Errorf("%d lookups in %d s, want at most %d", n, seconds, want)
		}
		r.pending.Wait()
	})
}

// TestGuestsBesideNodesWithDisks adds nodes that are members whatever the others choose.
func TestGuestsBesideNodesWithDisks(t *testing.T) {
	machine.Sweep(t)
	withGuests(t, "", func(t *testing.T, r *largeRun, _, _ []*instance) {
		r.adjust = func(c *node.Config) {
			fewSeats(c)
			c.Store = new(disk)
		}
		if c := r.event("growth", false, func() { r.add(3) }); c.lost > 0 || c.fallbacks*100 > c.checks {
			t.Error("want no count lost, and at most 1 % fallbacks while partitions move")
		}
		for _, in := range r.running()[12:] {
			if s := in.Status(); s.State != "active" {
				t.Errorf("%s is %s", in.name, s.State)
			}
		}
	})
}

// TestGuestsUnderFaults draws faults and changes of size. -fleets N runs N seeds.
func TestGuestsUnderFaults(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for i := range uint64(max(*fleets, 1)) {
		seed := cmp.Or(*seed, 1) + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, dice := newLargeRun(t, seed, 9, fewSeats), rand.New(rand.NewPCG(seed, 65))
				for range 4 {
					r.randomEvent(dice)
					if owners, _ := r.roles(); len(owners) != 3 {
						t.Fatalf("%d owners, want 3", len(owners))
					}
				}
			})
		})
	}
}

func (r *largeRun) randomEvent(dice *rand.Rand) {
	owners, guests := r.roles()
	all := r.running()
	dice.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	var c eventCost
	switch dice.IntN(4) {
	case 0:
		c = r.event("rollout", false, func() { r.roll(true) })
	case 1:
		c = r.event("crash", true, func() {
			r.kill([]*instance{owners[dice.IntN(len(owners))], guests[0]})
			r.add(2)
			time.Sleep(r.noticeTime()) // the dead keep their seats until gossip drops them
		})
	case 2:
		c = r.event("partition", true, func() {
			r.isolate(all[:1+dice.IntN(4)], time.Duration(300+dice.IntN(8000))*ms)
			time.Sleep(4 * time.Second)
		})
	case 3:
		c = r.event("shrink and grow", false, func() {
			for _, in := range all[2:] {
				r.stop(in, true)
			}
			r.pending.Wait()
			r.add(len(all) - 2)
		})
	}
	if c.lost > 0 {
		r.t.Errorf("%d counts are lost", c.lost)
	}
}

// A rollout stops an old instance for each new one that is ready, so a wave of guests must not become ready at
// once. Owners must not wait, because an aborted rollout kills unready instances without a handoff.
func TestGuestsBecomeReadyInTurn(t *testing.T) {
	machine.Sweep(t)
	withGuests(t, "", func(t *testing.T, r *largeRun, _, _ []*instance) {
		const size, interval = 20, 2 * time.Second
		r.names = make([]string, len(r.all))
		for i := 0; len(r.names) < size; i++ {
			wantRank := uint64(1023)
			if len(r.names) == size-1 { // only the last to start gets a seat
				wantRank = 0
			}
			if name := fmt.Sprint("web-1-", i); xxhash.Sum64String(name)>>54 == wantRank {
				r.names = append(r.names, name)
			}
		}
		var last *instance
		for range size - len(r.running()) {
			last = r.create("1", 0)
			time.Sleep(ms)
		}
		for elapsed := interval; elapsed <= 10*time.Second; elapsed += interval {
			before := len(r.running())
			time.Sleep(interval)
			if n := len(r.running()) - before; n > size/4 {
				t.Errorf("%d of %d instances became ready within %v, want at most a quarter", n, size, interval)
			}
			if owners, _ := r.roles(); elapsed > interval && !slices.Contains(owners, last) {
				t.Errorf("the new owner is not ready after %v", elapsed)
			}
		}
		if n := len(r.running()); n != size {
			t.Errorf("%d instances are ready after 10 s, want %d", n, size)
		}
	})
}
