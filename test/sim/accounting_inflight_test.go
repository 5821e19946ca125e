package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// callers are programs with a node in them, whose requests go by limits in flight.
type callers struct {
	*fleet
	keys []*calledKey
}

// calledKey is a key with a limit in flight, and what is under way of it.
type calledKey struct {
	unreachable policy.Unreachable
	key         string
	limit       int64
	work        int // ms, that a request lasts at most

	mu                    sync.Mutex
	running, most         int64
	at                    map[*member]int64 // running, by the node that has admitted them
	degradedAt            map[*member]int64 // those of them that a fallback has admitted
	admitted, ruled, lost int
	tooManyAlone          int64
}

func (k *calledKey) policy() string { return fmt.Sprintf("calls-%v-%d", k.unreachable, k.limit) }

func (k *calledKey) request() policy.ReserveRequest {
	return policy.ReserveRequest{Request: policy.Request{Policy: k.policy(), Attributes: map[string]string{"k": k.key}}}
}

// callPolicies has a policy for each kind of key.
func callPolicies(t testing.TB, keys []*calledKey) *policy.Set {
	t.Helper()
	var all []policy.Policy
	seen := map[string]bool{}
	for _, k := range keys {
		if name := k.policy(); !seen[name] {
			seen[name] = true
			all = append(all, policy.Policy{Name: name, Key: []string{"k"}, Limits: []policy.Limit{
				{Name: "in_flight", InFlight: true, OnUnreachable: k.unreachable, Limit: bucket.Limit{Burst: k.limit}}}})
		}
	}
	set, err := policy.NewSet(all...)
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func newCallers(t testing.TB, seed uint64, deadline time.Duration, keys ...*calledKey) *callers {
	set := callPolicies(t, keys)
	for _, k := range keys {
		k.at = make(map[*member]int64)
		k.degradedAt = make(map[*member]int64)
	}
	return &callers{newFleet(t, seed, nil, func(c *node.Config) { c.Policies, c.Deadline = set, deadline }), keys}
}

// share is the most that a fallback may admit, since there are at least two nodes.
func (k *calledKey) share() int64 { return (k.limit + 1) / 2 }

// reservedByFallback checks a reservation against all requests that run at its node. By the time that it
// begins, the owner may be back, and may have granted the node more.
func (k *calledKey) reservedByFallback(m *member) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.tooManyAlone = max(k.tooManyAlone, k.at[m]+1-k.share())
}

// begin counts a request that is sent to its backend now, and returns what ends it.
func (k *calledKey) begin(m *member, degraded bool) (end func(lost bool)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.running++
	k.at[m]++
	k.admitted++
	k.most = max(k.most, k.running)
	if degraded {
		k.ruled++
		k.degradedAt[m]++
		k.tooManyAlone = max(k.tooManyAlone, k.degradedAt[m]-k.share())
	}
	return func(lost bool) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.running--
		if degraded {
			k.degradedAt[m]--
		}
		if k.at[m]--; lost {
			k.lost++
		}
	}
}

// call makes one request: it reserves, begins, works, and settles, at any nodes.
func (s *callers) call(r *rand.Rand, k *calledKey) {
	ready := s.ready()
	if len(ready) == 0 {
		return
	}
	any := func() *member { return ready[r.IntN(len(ready))] }
	m, req := any(), k.request()
	req.Begin, req.Life = r.IntN(4) > 0, time.Duration(1+r.IntN(10))*time.Second
	if r.IntN(3) == 0 { // it was sent before, and nobody has waited for the answer
		req.ID = fmt.Sprint(r.Uint64())
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(r.IntN(6000))*time.Microsecond)
		any().Reserve(ctx, req)
		cancel()
	}
	over := time.NewTimer(req.Life)
	defer over.Stop()
	res, err := m.Reserve(context.Background(), req)
	if err != nil || !res.Allowed {
		return
	}
	if res.Degraded {
		k.reservedByFallback(m)
	}
	settle := func() {
		one := &reserver{fleet: s.fleet}
		try(one, r, func(m *member) (bool, error) { return true, m.Cancel(context.Background(), res.ID) })
	}
	var begun policy.Reservation
	if !req.Begin {
		time.Sleep(time.Duration(r.IntN(2500)) * time.Millisecond)
		at := m
		if r.IntN(3) == 0 {
			at = any()
		}
		if begun, err = at.Begin(context.Background(), res.ID); err != nil || !begun.Allowed {
			settle()
			return
		}
	}
	select { // it may be over before it has begun
	case <-res.Lost:
		return
	case <-over.C:
		return
	default:
	}
	end := k.begin(m, res.Degraded)
	work := time.NewTimer(time.Duration(r.IntN(k.work)) * time.Millisecond)
	defer work.Stop()
	select {
	case <-work.C:
		end(false)
		if r.IntN(10) > 0 { // else nobody settles
			settle()
		}
	case <-over.C:
		end(false)
	case <-res.Lost:
		end(true)
	case <-begun.Lost:
		end(true)
	}
}

// load has requests come for each key, a few times as many as it can have.
func (s *callers) load(seed uint64) {
	for i, k := range s.keys {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		s.loading.Go(func() {
			for !s.stop.Load() {
				time.Sleep(time.Duration(r.ExpFloat64() / float64(6*k.limit) * float64(time.Duration(k.work)*time.Millisecond)))
				one := rand.New(rand.NewPCG(r.Uint64(), 1))
				s.loading.Go(func() { s.call(one, k) })
			}
		})
	}
}

// free returns how many places of a key can be had at once.
func (s *callers) free(k *calledKey, most int64) (free int64) {
	for free < most {
		if !s.ready()[int(free)%len(s.ready())].tries(k) {
			return free
		}
		free++
	}
	return free
}

// TestInFlight: nodes come, go, die and lose each other, and there are never more requests at once than the limit says. Afterwards all places are free.
func TestInFlight(t *testing.T) {
	machine.Heavy(t)
	for seed := range fleetSeeds(t) {
		synctest.Test(t, func(t *testing.T) {
			var keys []*calledKey
			for i, limit := range []int64{1, 3, 10, 10} {
				for _, rule := range []policy.Unreachable{policy.UnreachableDeny, policy.UnreachableLocal} {
					keys = append(keys, &calledKey{unreachable: rule, key: fmt.Sprint(i), limit: limit, work: []int{3000, 8000, 8000, 600}[i]})
				}
			}
			r := rand.New(rand.NewPCG(seed, 21))
			s := newCallers(t, seed, []time.Duration{50 * time.Millisecond, time.Second, 4 * time.Second}[r.IntN(3)], keys...)
			for i := range 3 + r.IntN(3) {
				s.start(name(i))
			}
			s.settle()
			s.load(seed)
			time.Sleep(2 * time.Second)
			story := ""
			for _, u := range drawUpsets(r, true) {
				story += u.name + ", "
				u.do(s.fleet)
				time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)
			}
			for range 3 { // places are lost by those who are alone for two seconds
				heal := s.cut(s.living()[r.IntN(len(s.living()))].name)
				time.Sleep(time.Duration(2000+r.IntN(4000)) * time.Millisecond)
				heal()
				time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)
			}
			s.settle()
			s.stop.Store(true)
			s.loading.Wait()
			time.Sleep(15 * time.Second) // of what nobody has settled
			for _, k := range s.keys {
				allowed := k.limit
				if k.unreachable == policy.UnreachableLocal {
					allowed += k.limit + 1
				}
				if k.most > allowed || k.tooManyAlone > 0 {
					t.Errorf("seed %d: %s/%s: %d at once, want at most %d; at one node by rule %d too many; %s", seed, k.policy(), k.key, k.most, allowed, k.tooManyAlone, story)
				}
				if free := s.free(k, k.limit+1); free != k.limit {
					t.Errorf("seed %d: %s/%s: %d places are free in the end, want %d", seed, k.policy(), k.key, free, k.limit)
				}
				t.Logf("seed %d: %s/%s: %d admitted, %d of them by rule, %d lost, %d at once", seed, k.policy(), k.key, k.admitted, k.ruled, k.lost, k.most)
			}
		})
	}
}

// TestSlotsAreFreedAfterCrash checks that the slots of a crashed node are free two seconds later, and that those
// of a crashed owner's key are available soon after the failover.
func TestSlotsAreFreedAfterCrash(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		k := &calledKey{unreachable: policy.UnreachableDeny, key: "a", limit: 5}
		s := newCallers(t, 1, 100*time.Millisecond, k)
		for i := range 6 { // two die
			s.start(name(i))
		}
		s.settle()
		ask := k.request()
		ask.Life = time.Minute
		r, err := s.get(name(0)).Reserve(t.Context(), ask)
		if err != nil || !r.Allowed {
			t.Fatalf("%+v, %v", r, err)
		}
		owner, caller := s.get(r.Node), s.get(name(1))
		if owner == caller {
			caller = s.get(name(2))
		}
		var lost []<-chan struct{}
		for range k.limit - 1 {
			r, err := caller.Reserve(t.Context(), ask)
			if err != nil || !r.Allowed {
				t.Fatalf("%+v, %v", r, err)
			}
			lost = append(lost, r.Lost)
		}
		time.Sleep(10 * time.Second)
		if free := s.free(k, k.limit); free != 0 {
			t.Errorf("%d places are free, though all requests are under way", free)
		}
		s.crash(caller.name)
		for _, lost := range lost {
			select {
			case <-lost:
			default:
				t.Error("the node has ended, and the request goes on")
			}
		}
		time.Sleep(1400 * time.Millisecond)
		if free := s.free(k, k.limit); free != 0 {
			t.Errorf("%d places are free, though the node may live", free)
		}
		time.Sleep(700 * time.Millisecond)
		if free := s.free(k, k.limit); free != k.limit-1 {
			t.Errorf("%d places are free two seconds after their node has died, want %d", free, k.limit-1)
		}
		time.Sleep(5 * time.Second)
		if owner == s.get(name(0)) { // the request that is left is there
			return
		}
		s.crash(owner.name)
		died := time.Now()
		for !s.get(name(0)).tries(k) && time.Since(died) < 10*time.Second {
			time.Sleep(50 * time.Millisecond)
		}
		if took := time.Since(died); took < booking.CallQuiet || took > 2*booking.CallQuiet {
			t.Errorf("a place could be had %v after the death of the owner, want two seconds after there is another", took)
		}
		time.Sleep(4 * time.Second)
		if free := s.free(k, k.limit); free != k.limit-1 {
			t.Errorf("%d places are free after the loss of their owner, want %d", free, k.limit-1)
		}
	})
}

// tries says whether a place of a key can be had.
func (m *member) tries(k *calledKey) bool {
	req := k.request()
	req.Life = time.Second
	r, err := m.Reserve(context.Background(), req)
	return err == nil && r.Allowed
}

// TestInFlightFallback checks that a node uses its local share of the slots while the owner is unreachable, also
// for concurrent requests, and that these requests keep their slots.
func TestInFlightFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &calledKey{unreachable: policy.UnreachableLocal, key: "a", limit: 6}
		s := newCallers(t, 1, 100*time.Millisecond, k)
		for i := range 3 {
			s.start(name(i))
		}
		s.settle()
		ask := k.request()
		ask.Life = time.Minute
		r, err := s.get(name(0)).Reserve(t.Context(), ask)
		if err != nil || !r.Allowed {
			t.Fatalf("%+v, %v", r, err)
		}
		if err := s.get(name(0)).Cancel(t.Context(), r.ID); err != nil {
			t.Fatal(err)
		}
		alone := s.get(name(0))
		if r.Node == alone.name {
			alone = s.get(name(1))
		}
		got := make([]policy.Reservation, 4)
		if got[0], err = alone.Reserve(t.Context(), ask); err != nil || !got[0].Allowed || got[0].Degraded {
			t.Fatalf("%+v, %v", got[0], err)
		}
		heal := s.cut(alone.name)
		var asking sync.WaitGroup
		for i := range got[1:] {
			asking.Go(func() {
				r, err := alone.Reserve(context.Background(), ask)
				if err != nil {
					t.Error(err)
				}
				got[i+1] = r
			})
		}
		asking.Wait()
		time.Sleep(10 * time.Second)
		running := 0
		for _, r := range got {
			select {
			case <-r.Lost:
			default:
				if r.Allowed {
					running++
				}
			}
		}
		if running != 2 {
			t.Errorf("%d requests are under way at a node that is alone, want its third of 6", running)
		}
		heal()
		time.Sleep(5 * time.Second)
		s.settle()
		if free := s.free(k, k.limit); free != 4 {
			t.Errorf("%d places are free when the owner can be asked again, want 4", free)
		}
	})
}
