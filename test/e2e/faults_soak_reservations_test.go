package e2e

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api"
)

// soakReserved are the policies of reservations: one whose bucket never fills, and one for requests that are under way at once.
const soakReserved = `  reserved: {key: [user], consistency: direct, on_unreachable: deny, limits: [{unit: tokens, rate: 1/h, burst: 100M}]}
  calls: {key: [user], on_unreachable: deny, limits: [{in_flight: 8}]}
`

const (
	soakInFlight = 8
	// soakCall is how long after it was asked for a request has ended. A caller outside a node does not hear that its place was lost, as when that node is
	// killed, and then has it for two seconds.
	soakCall = 1800 * time.Millisecond
	// soakEstimate is the most that is reserved for a request.
	soakEstimate = 500
)

// soakReservations are made through the Go client, and noted.
type soakReservations struct {
	client *api.Client

	mu       sync.Mutex
	booked   []reserved
	inFlight []admission // from when a request had its place to when it ended
	denied   int
}

// reserved is one reservation whose request was sent.
type reserved struct {
	admission
	most, used int64
	unsure     bool // no node has answered what was said last
}

// reserve has callers make reservations, until the soak stops.
func (x *soak) reserve() {
	var all []string
	for _, d := range x.nodes {
		all = append(all, d.grpc)
	}
	client, err := api.Dial(api.ClientConfig{Endpoints: all, Deadline: 2 * soakDeadline, Fallback: api.FallbackDeny, SettleDeadline: 20 * time.Second})
	if err != nil {
		x.t.Fatal(err)
	}
	x.t.Cleanup(func() { client.Close() })
	x.reserved.client = client
	callers := func(n int, do func(r *rand.Rand)) {
		for range n {
			r := rand.New(rand.NewPCG(x.random.Uint64(), 2))
			x.calls.Go(func() {
				for !x.stop.Load() {
					do(r)
					x.calm(time.Duration(r.IntN(100)) * time.Millisecond)
				}
			})
		}
	}
	callers(5, x.reserved.book(x))
	callers(soakInFlight+4, x.reserved.call(x))
}

// book makes a reservation, and settles what it has used.
func (s *soakReservations) book(x *soak) func(r *rand.Rand) {
	return func(r *rand.Rand) {
		ctx, one := context.Background(), reserved{admission: admission{begun: x.elapsed()}}
		res, err := s.client.Reserve(ctx, policy.ReserveRequest{Life: 2 * time.Second, Request: policy.Request{
			Policy: "reserved", Key: "k", Costs: map[string]int64{"tokens": 1 + r.Int64N(soakEstimate)}}})
		if err != nil || !res.Allowed { // what is held all the same gives itself back
			return
		}
		one.most = res.Costs["tokens"]
		if begun, err := s.client.Begin(ctx, res.ID); err != nil || !begun.Allowed {
			one.unsure = s.client.Cancel(ctx, res.ID) != nil
		} else {
			x.calm(time.Duration(r.IntN(300)) * time.Millisecond)
			one.used = r.Int64N(one.most + 20)
			_, err := s.client.Settle(ctx, res.ID, map[string]int64{"tokens": one.used})
			one.unsure = err != nil
		}
		one.ended = x.elapsed()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.booked = append(s.booked, one)
	}
}

// call makes a request that counts as in flight.
func (s *soakReservations) call(x *soak) func(r *rand.Rand) {
	return func(r *rand.Rand) {
		ctx, asked := context.Background(), x.elapsed()
		res, err := s.client.Reserve(ctx, policy.ReserveRequest{Begin: true, Life: 2 * time.Second, Request: policy.Request{Policy: "calls", Key: "k"}})
		if err != nil || !res.Allowed {
			s.mu.Lock()
			s.denied++
			s.mu.Unlock()
			return
		}
		given := x.elapsed()
		x.calm(min(asked+soakCall-given, time.Duration(r.IntN(1200))*time.Millisecond))
		ended := min(x.elapsed(), asked+soakCall)
		s.mu.Lock()
		s.inFlight = append(s.inFlight, admission{given, ended})
		s.mu.Unlock()
		s.client.Settle(ctx, res.ID, nil) // else its place is free two seconds later
	}
}

// account compares what the bucket lacks in the end with what requests have used, and counts how many were under way at once. What was said while an owner or a node that
// was asked is lost may be lost with it; what was said before two are lost at once, too.
func (s *soakReservations) account(x *soak) {
	var a answer
	code, err := x.web.post(context.Background(), "http://"+x.nodes[0].http+"/v1/check", object{"policy": "reserved", "key": "k", "check_only": true}, &a)
	if err != nil || code != http.StatusOK {
		x.t.Fatalf("%d, %v", code, err)
	}
	var used, less, more int64
	for _, b := range s.booked {
		used += b.used
		harmed := b.unsure
		for _, f := range x.faults {
			harmed = harmed || f.nodes > 0 && b.begun < f.whole+time.Second && (f.nodes > 1 || b.ended > f.begun-time.Second)
		}
		if harmed {
			less, more = less+b.used, more+max(b.most-b.used, 0)
		}
	}
	lacks := 100_000_000 - a.Remaining
	x.t.Logf("%d reservations: one bucket lacks %d, requests have used %d", len(s.booked), lacks, used)
	if lacks < used-less || lacks > used+more+1 || len(s.booked) == 0 {
		x.t.Errorf("want between %d and %d", used-less, used+more)
	}
	most := mostAtOnce(s.inFlight)
	x.t.Logf("%d requests in flight, %d were denied; %d at once", len(s.inFlight), s.denied, most)
	if most > soakInFlight || most < soakInFlight/2 {
		x.t.Errorf("%d requests were in flight at once, want %d at most, and not far fewer", most, soakInFlight)
	}
}

// mostAtOnce returns how many of some spans of time have an instant in common.
func mostAtOnce(spans []admission) (most int) {
	type step struct {
		at time.Duration
		by int
	}
	var steps []step
	for _, s := range spans {
		if s.begun < s.ended {
			steps = append(steps, step{s.begun, 1}, step{s.ended, -1})
		}
	}
	slices.SortFunc(steps, func(a, b step) int { return cmp.Or(cmp.Compare(a.at, b.at), a.by-b.by) })
	now := 0
	for _, s := range steps {
		now += s.by
		most = max(most, now)
	}
	return most
}
