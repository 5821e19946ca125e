package adapters

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/middleware"
)

const lookPolicies = `
api: {key: [user], limits: [{name: day, quota: 2/day, overage: 50%}]},
free: {key: [user], limits: [{rate: 1/s}], tiers: {staff: {unlimited: true}}}`

func TestLookListsLimits(t *testing.T) {
	short, longer, err := policy.ParseWindows("5/10s; 24/d")
	if err != nil {
		t.Fatal(err)
	}
	cases := []struct {
		req  policy.Request
		want string
	}{
		{policy.Request{Policy: "api", Key: "ann", Cost: 3}, `[` +
			`{"policy":"api","name":"day","unit":"requests","limit":2,"max_overage":1,"used":3,"overage":1,"remaining":0,` +
			`"reserved":0,"renews":"2000-01-02T00:00:00Z"}]`},
		{policy.Request{Policy: "code", Key: "ann", Limit: &short, Longer: longer}, `[` +
			`{"policy":"code","name":"inline-10s","unit":"requests","limit":5,"max_overage":0,"used":1,"overage":0,` +
			`"remaining":4,"reserved":0,"renews":"2000-01-01T00:00:02Z"},` +
			`{"policy":"code","name":"inline-1d","unit":"requests","limit":24,"max_overage":0,"used":1,"overage":0,` +
			`"remaining":23,"reserved":0,"renews":"2000-01-01T01:00:00Z"}]`},
		{policy.Request{Policy: "free", Key: "ann", Attributes: map[string]string{"tier": "staff"}}, `[]`},
	}
	for name, start := range backends {
		synctest.Test(t, func(t *testing.T) {
			b := start(t, lookPolicies)
			list := func(req policy.Request) string {
				d, _ := b.Check(t.Context(), req) // a stopped node fails, and lists nothing
				text, err := json.Marshal(d.Limits)
				if err != nil {
					t.Fatal(err)
				}
				return string(text)
			}
			for _, c := range cases {
				if got := list(c.req); got != "null" {
					t.Errorf("%s: an ordinary check lists %s", name, got)
				}
				c.req.CheckOnly = true
				c.req.Cost = 0
				if got := list(c.req); got != c.want {
					t.Errorf("%s lists\n%s\nwant\n%s", name, got, c.want)
				}
			}
			b.stop()
			for _, c := range cases { // the client remembers that the first is denied
				c.req.CheckOnly = true
				if got := list(c.req); got != "null" {
					t.Errorf("%s lists %s in an outage", name, got)
				}
			}
		})
	}
}

// A decisionSpy keeps the latest decision of a limiter.
type decisionSpy struct {
	middleware.Checker
	last policy.Decision
}

func (s *decisionSpy) Check(ctx context.Context, req policy.Request) (_ policy.Decision, err error) {
	s.last, err = s.Checker.Check(ctx, req)
	return s.last, err
}

func TestMiddlewareLookListsNothing(t *testing.T) {
	for name, start := range backends {
		synctest.Test(t, func(t *testing.T) {
			spy := &decisionSpy{Checker: start(t, lookPolicies)}
			limit := middleware.New(spy, middleware.Options{Policy: "api", CheckOnly: func(*http.Request) bool { return true }})
			limit(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil))
			if d := spy.last; d.DecidedBy != policy.Owner || d.Limits != nil {
				t.Errorf("%s: the decision is %+v, want the owner's without limits", name, d)
			}
		})
	}
}
