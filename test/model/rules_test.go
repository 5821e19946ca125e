package model

import (
	"cmp"
	"maps"
	"testing"
	"time"
)

// example drives the model through a case whose results were computed from the rules.
type example struct {
	*testing.T
	*Model
	policy  Policy
	request Request
}

func (e *example) limit(limits ...Limit) {
	e.policy.Limits = limits
	e.Apply(Config{Policies: []Policy{e.policy}})
}

func (e *example) take(requests int64) Answer {
	r := e.request
	r.Requests = requests
	return e.Check(r)
}

func (e *example) wantLeft(a Answer, left int64) {
	e.Helper()
	if !a.Allowed || a.Limits[0].remaining(a.Limits[0].least) != left {
		e.Errorf("got %+v, want admitted with %d left", a, left)
	}
}

// wantRetry expects a denial, with Never if wait is 0.
func (e *example) wantRetry(a Answer, wait time.Duration) {
	e.Helper()
	if a.Allowed || a.RetryAfter != wait || a.Never != (wait == 0) {
		e.Errorf("got %+v, want denied with a retry in %v", a, wait)
	}
}

func (e *example) wantBill(want map[Item]int64) {
	e.Helper()
	if got := e.Bill; !maps.Equal(got, want) {
		e.Errorf("got the bill %v, want %v", got, want)
	}
}

func runExamples(t *testing.T, examples map[string]func(*example)) {
	for name, run := range examples {
		t.Run(name, func(t *testing.T) {
			run(&example{
				T: t, Model: New(time.Date(2027, 3, 10, 12, 0, 0, 0, time.UTC), Config{}),
				policy: Policy{Name: "api", Key: "user", Billed: true}, request: Request{Policy: "api", User: "ann"},
			})
		})
	}
}

func TestChangedLimits(t *testing.T) {
	const ms = time.Millisecond
	runExamples(t, map[string]func(*example){
		"a raise admits the difference": func(e *example) {
			e.limit(Limit{Rate: "5/d"})
			e.take(5)
			e.limit(Limit{Rate: "500/d"})
			e.wantLeft(e.take(1), 494)
		},
		"a rollback keeps usage": func(e *example) {
			e.limit(Limit{Rate: "10000/d"})
			e.wantLeft(e.Look(e.request), 10000)
			e.limit(Limit{Rate: "10/d"})
			e.wantLeft(e.take(1), 9)
			e.limit(Limit{Rate: "10000/d"})
			e.wantLeft(e.take(1), 9998)
		},
		"a lowered bucket drains at the old rate until it is charged": func(e *example) {
			e.limit(Limit{Rate: "10000/d"})
			e.take(10000)
			e.limit(Limit{Rate: "10/d"})
			e.wantRetry(e.take(1), 86_322_240*ms)
			e.Advance(86_322_240 * ms)
			e.wantLeft(e.take(1), 0)
			e.wantRetry(e.take(1), 8640*time.Second)
		},
		"a fast bucket lowered to one a day": func(e *example) {
			e.limit(Limit{Rate: "100/s"})
			e.take(100)
			e.limit(Limit{Rate: "1/d"})
			e.wantRetry(e.take(1), time.Second)
			e.Advance(time.Second)
			e.wantLeft(e.take(1), 0)
			e.wantRetry(e.take(1), 24*time.Hour)
		},
		"a request without its tier does not slow the tier": func(e *example) {
			e.policy.Tiers = map[string]Layer{"pro": {Limits: []Limit{{Rate: "1000/h"}}}}
			e.limit(Limit{Rate: "100/h"})
			e.request.Tier = "pro"
			e.take(500)
			e.wantRetry(e.Check(Request{Policy: "api", User: "ann"}), 1_443_600*ms)
			e.Advance(360 * time.Second)
			e.wantLeft(e.take(1), 599)
		},
		"alternating limits admit the larger burst": func(e *example) {
			admitted := 0
			for i := range 1000 {
				e.limit(Limit{Rate: []string{"10/h", "100/h"}[i%2]})
				if e.take(1).Allowed {
					admitted++
				}
			}
			if admitted != 100 {
				e.Errorf("admitted %d, want 100", admitted)
			}
		},
		"a blocked bucket keeps draining": func(e *example) {
			e.limit(Limit{Rate: "1/s", Burst: 100})
			e.take(100)
			e.limit(Limit{Rate: "0/s"})
			e.wantRetry(e.take(1), 0)
			e.Advance(50 * time.Second)
			e.limit(Limit{Rate: "1/s", Burst: 100})
			e.wantLeft(e.take(1), 49)
		},
		"debt drains at the fastest rate": func(e *example) {
			e.limit(Limit{Rate: "10/s"})
			r, _ := e.Reserve(e.request, ReserveOptions{Life: time.Minute})
			e.Settle(r, 1_000_000, 0)
			e.wantRetry(e.take(1), 99_999_100*ms)
			e.limit(Limit{Rate: "1/d"})
			e.wantRetry(e.take(1), 100_000*time.Second)
		},
		"a look applies a raise": func(e *example) {
			e.policy.After = true
			e.limit(Limit{Rate: "10/d"})
			e.take(20)
			e.limit(Limit{Rate: "10/s"})
			e.wantRetry(e.Look(e.request), 1100*ms)
			e.Advance(1100 * ms)
			e.wantLeft(e.Look(e.request), 1)
		},
		"a quota forgets debt when it renews": func(e *example) {
			e.limit(Limit{Quota: "100/day"})
			e.take(80)
			e.limit(Limit{Quota: "50/day"})
			e.wantRetry(e.take(1), 12*time.Hour)
			e.limit(Limit{Quota: "100/day"})
			r, a := e.Reserve(e.request, ReserveOptions{Life: time.Minute})
			e.wantLeft(a, 19)
			e.wantLeft(e.Settle(r, 500, 0), 0)
			e.Advance(12 * time.Hour)
			e.wantLeft(e.take(1), 99)
		},
		"a lowered sliding window expires as usual": func(e *example) {
			e.limit(Limit{Rate: "5000/min", Sliding: true})
			e.take(4000)
			e.Advance(10 * time.Second)
			e.limit(Limit{Rate: "10/min", Sliding: true})
			e.wantRetry(e.take(1), 50*time.Second)
			e.Advance(10 * time.Second)
			e.limit(Limit{Rate: "5000/min", Sliding: true})
			e.wantLeft(e.take(1), 999)
		},
		"another algorithm caps usage": func(e *example) {
			e.limit(Limit{Quota: "1000/month"})
			e.take(1000)
			e.limit(Limit{Rate: "100/s"})
			e.wantRetry(e.take(1), 10*ms)
		},
	})
}

func TestCombinedFeatures(t *testing.T) {
	month := Limit{Name: "month", Unit: Tokens, Quota: "100/month"}
	begin := ReserveOptions{Life: time.Minute, Begin: true}
	runExamples(t, map[string]func(*example){
		"a request without its tier keeps the tier's window": func(e *example) {
			e.policy.Tiers = map[string]Layer{"pro": {Limits: []Limit{{Quota: "500/month"}}}}
			e.limit(Limit{Quota: "10/day"})
			e.request.Tier = "pro"
			e.take(400)
			e.wantRetry(e.Check(Request{Policy: "api", User: "ann"}), 12*time.Hour)
			e.wantLeft(e.take(1), 99)
		},
		"a removed limit keeps its usage": func(e *example) {
			e.limit(Limit{Name: "a", Quota: "10/month"})
			e.take(7)
			e.limit(Limit{Name: "b", Quota: "10/month"})
			e.wantLeft(e.take(1), 9)
			e.limit(Limit{Name: "a", Quota: "10/month"})
			e.wantLeft(e.take(1), 2)
		},
		"a stored billing day changes nothing else": func(e *example) {
			e.policy.Tiers = map[string]Layer{"pro": {Limits: []Limit{{Quota: "50/month"}}}}
			e.limit(Limit{Quota: "10/month"})
			e.Store("api", "ann", Layer{Tier: "pro"})
			e.Store("api", "ann", Layer{Limits: []Limit{{Starts: 11}}})
			e.wantLeft(e.take(50), 0)
			e.wantRetry(e.take(1), 12*time.Hour)
		},
		"an API key has one bucket": func(e *example) {
			e.Apply(Config{
				Policies: []Policy{{Name: "api", Key: "api_key", Limits: []Limit{{Rate: "5/d"}}}},
				APIKeys:  map[string]Identity{"k": {User: "ann"}},
			})
			for i, spelling := range []string{"k", "Bearer k", "BEARER  k"} {
				e.wantLeft(e.Check(Request{Policy: "api", APIKey: spelling}), int64(4-i))
			}
		},
		"a new window gets back only what was carried over": func(e *example) {
			for _, c := range []struct {
				first               Limit
				others, later, left int64 // checked before and after the change; left after the cancellation
			}{
				{first: Limit{Rate: "100/s"}, later: 100, left: 0},      // the reservation has drained
				{first: Limit{Quota: "1000/day"}, others: 500, left: 0}, // the usage is capped
				{first: Limit{Quota: "1000/day"}, others: 90, left: 10},
				{first: Limit{Quota: "1000/day"}, others: 5, later: 1, left: 94},
			} {
				e.request.User += "x"
				e.request.Requests = 20
				e.limit(c.first)
				r, _ := e.Reserve(e.request, begin)
				if c.others > 0 {
					e.take(c.others)
				}
				e.Advance(time.Second)
				e.limit(Limit{Quota: "100/month"})
				e.take(cmp.Or(c.later, 101)) // a denied check applies the change too
				e.wantLeft(e.Settle(r, 0, 0), c.left)
			}
		},
		"a settlement finds its limits by name": func(e *example) {
			e.limit(month)
			e.request.Tokens = 10
			r, _ := e.Reserve(e.request, begin)
			e.limit(Limit{Name: "new", Unit: Tokens, Rate: "100/s"}, month)
			e.Settle(r, 1, 70)
			if s := e.Look(e.request).Limits; ceil(s[0].least) != 0 || ceil(s[1].least) != 70 {
				e.Errorf("got %+v, want 0 and 70 used", s)
			}
		},
		"reservations are billed under a deleted policy": func(e *example) {
			e.limit(month)
			e.request.Tokens = 10
			settled, _ := e.Reserve(e.request, begin)
			e.Reserve(e.request, begin)
			e.Reserve(e.request, ReserveOptions{Life: time.Minute})
			e.Apply(Config{})
			e.Settle(settled, 1, 70)
			e.Advance(time.Hour)
			e.wantBill(map[Item]int64{
				{"api", "ann", Requests, false}: 1, {"api", "ann", Tokens, false}: 70,
				{"api", "ann", Requests, true}: 1, {"api", "ann", Tokens, true}: 10,
			})
		},
		"only a known cost is denied permanently": func(e *example) {
			e.limit(month)
			e.request.Tokens = 101
			_, a := e.Reserve(e.request, ReserveOptions{Life: time.Minute, Known: true})
			e.wantRetry(a, 0)
			_, a = e.Reserve(e.request, begin)
			e.wantLeft(a, 0)
		},
		"an ID applies once for each operation and cost": func(e *example) {
			e.limit(Limit{Quota: "100/month"})
			e.request.ID, e.request.Requests = "r", 10
			e.wantLeft(e.take(10), 90)
			e.wantLeft(e.take(10), 90)
			e.wantLeft(e.take(30), 60)
			e.wantLeft(e.Refund(e.request, 0, 0), 70)
			e.wantLeft(e.Refund(e.request, 0, 0), 70)
			e.wantBill(map[Item]int64{{"api", "ann", Requests, false}: 30})
		},
	})
}
