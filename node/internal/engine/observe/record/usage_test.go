package record

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// check meters an admitted request, and reports whether it must be refused.
func (f *fixture) check(req policy.Request) (refuse bool) {
	f.Helper()
	d := admitted(req.Policy)
	refuse, err := f.usage.Check(f.set, nil, nil, Identify(f.usage.cl, f.set, Check, &req, nil), &req, &d)
	f.must(err)
	return refuse
}

func TestCheckBills(t *testing.T) {
	type requests = []policy.Request
	for name, tt := range map[string]struct {
		reqs requests
		want []string
	}{
		"sums": {
			requests{{Policy: "summed", Key: "ann"}, {Policy: "summed", Key: "ann", Cost: 4}, {Policy: "exact", Key: "bob"}},
			[]string{"ann summed_requests 5", "bob exact_requests 1"},
		},
		"units and price": {
			requests{{Policy: "chat", Key: "ann", Costs: map[string]int64{"out": 1000}}},
			[]string{"ann chat_out 1000", "ann chat_price 0.002000000"},
		},
		"per request": {
			requests{{Policy: "single", Key: "ann", ID: "r1"}, {Policy: "single", Key: "ann"}},
			[]string{"ann single_requests 1 r1", "ann single_requests 1"},
		},
		"an ID counts once for each key": {
			requests{
				{Policy: "summed", Key: "ann", ID: "r1"}, {Policy: "summed", Key: "ann", ID: "r1"},
				{Policy: "summed", Key: "bob", ID: "r1"},
			},
			[]string{"ann summed_requests 1", "bob summed_requests 1"},
		},
		"refund": {
			requests{{Policy: "summed", Key: "ann", Cost: 3, Refund: true, Ago: time.Hour}},
			[]string{"ann summed_requests -3"},
		},
		"nothing to bill": {
			requests{{Policy: "api", Key: "ann"}, {Policy: "summed", Key: "ann", CheckOnly: true}, {Policy: "removed"}},
			nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			runMetered(t, func(f *fixture) {
				for _, req := range tt.reqs {
					if f.check(req) {
						f.Errorf("%+v was refused", req)
					}
				}
				f.wantBilled(tt.want...)
			})
		})
	}
}

func TestCheckFollowsTheDecision(t *testing.T) {
	runMetered(t, func(f *fixture) {
		for user, d := range map[string]policy.Decision{
			"denied":    {Policy: "summed"},
			"no key":    {Allowed: true, DecidedBy: policy.MissingKey},
			"overage":   {Allowed: true, Policy: "summed", Overage: true},
			"elsewhere": {Allowed: true, Policy: "api", Overage: true},
		} {
			_, err := f.usage.Check(f.set, nil, nil, Identity{}, &policy.Request{Policy: "summed", Key: user}, &d)
			f.must(err)
		}
		negative := policy.Request{Policy: "chat", Key: "ann", Costs: map[string]int64{"out": -1}}
		_, err := f.usage.Check(f.set, nil, nil, Identity{}, &negative, &policy.Decision{Allowed: true})
		if !errors.Is(err, policy.ErrInvalid) {
			f.Errorf("a negative cost that no limit has validated: %v, want ErrInvalid", err)
		}
		f.wantBilled("overage summed_requests 1 overage", "elsewhere summed_requests 1")
	})
}

func TestSumTakesOnlyPlainChecks(t *testing.T) {
	runMetered(t, func(f *fixture) {
		for _, tt := range []struct {
			req  policy.Request
			want bool
		}{
			{policy.Request{Policy: "summed", Key: "ann", Cost: 2}, true},
			{policy.Request{Policy: "summed", Attributes: map[string]string{"user": "ann"}}, true},
			{policy.Request{Policy: "summed", Key: "ann", Refund: true}, false},
			{policy.Request{Policy: "summed", Key: "ann", CheckOnly: true}, false},
			{policy.Request{Policy: "exact", Key: "ann"}, false},
			{policy.Request{Policy: "single", Key: "ann"}, false},
		} {
			d := admitted(tt.req.Policy)
			if got := f.usage.Sum(f.rule(tt.req.Policy), &tt.req, &d); got != tt.want {
				f.Errorf("Sum(%+v) = %v", tt.req, got)
			}
		}
		f.wantBilled("ann summed_requests 3")
	})
}

// together meters a group of one summed and one exact request.
func (f *fixture) together(user string, second policy.Result) (refuse bool) {
	reqs := []policy.Request{{Policy: "summed", Key: user}, {Policy: "exact", Key: user, Cost: 2}}
	return f.usage.Together(f.set, nil, reqs, []policy.Result{{Decision: admitted("summed")}, second}, false)
}

func TestTogetherBillsAllOrNone(t *testing.T) {
	runMetered(t, func(f *fixture) {
		for user, second := range map[string]policy.Result{
			"ann": {Decision: admitted("exact")}, "denied": {}, "failed": {Decision: admitted("exact"), Err: policy.ErrInvalid},
		} {
			if f.together(user, second) {
				f.Errorf("the group of %q was refused", user)
			}
		}
		f.wantBilled("ann summed_requests 1", "ann exact_requests 2")
	})
}

func TestExactUsageIsRefusedUnlessStored(t *testing.T) {
	refusesOnlyExact := func(f *fixture) {
		f.Helper()
		if !f.check(policy.Request{Policy: "exact", Key: "ann"}) {
			f.Error("a check with exact usage was not refused")
		}
		if !f.together("ann", policy.Result{Decision: admitted("exact")}) {
			f.Error("a group with exact usage was not refused")
		}
		if _, refuse := f.reserve("exact", nil); !refuse {
			f.Error("a reservation with exact usage was not refused")
		}
		if f.check(policy.Request{Policy: "exact", Key: "ann", Refund: true}) {
			f.Error("a refund was refused")
		}
		if f.check(policy.Request{Policy: "summed", Key: "ann"}) {
			f.Error("a check with summed usage was refused")
		}
	}
	t.Run("no meter", func(t *testing.T) {
		run(t, func(f *fixture) {
			refusesOnlyExact(f)
			d := f.usage.Refusal("exact", &policy.Request{Key: "ann"})
			if d.Allowed || !d.Degraded || d.RetryAfter != time.Second || f.find(d.Denial).Policy != "exact" {
				f.Errorf("refusal = %+v", d)
			}
			if unmetered, denied := f.usage.Stats(); unmetered != 1 || denied != 1 {
				f.Errorf("%d unmetered and %d denied, want 1 and 1", unmetered, denied)
			}
		})
	})
	t.Run("full spool", func(t *testing.T) {
		run(t, func(f *fixture) {
			f.sink.Away.Store(true)
			f.openMeter(1)
			for range 2 { // the first interval fills the spool, and the second does not fit
				f.check(policy.Request{Policy: "summed", Key: "ann"})
				time.Sleep(time.Minute + time.Second)
				synctest.Wait()
			}
			refusesOnlyExact(f)
		})
	})
}

// A node that has not seen the earlier revision cannot tell which policies the original had.
func TestRepetitionWithOtherPoliciesIsBilledOnce(t *testing.T) {
	runMetered(t, func(f *fixture) {
		req := policy.Request{Policy: "user", Attributes: map[string]string{"user": "ann", "org": "acme"}, ID: "r1"}
		for _, with := range []string{"[org]", "[]", "[org]"} {
			f.setPolicies(`{version: 1, policies: {
  user: {key: [user], with: ` + with + `, limits: {requests: 100/h}, usage: true},
  org: {key: [org], limits: {requests: 100/h}, usage: true}}}`)
			f.check(req)
		}
		f.wantBilled("ann user_requests 1", "acme org_requests 1")
	})
}
