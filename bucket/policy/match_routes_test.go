package policy_test

import (
	"fmt"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// BenchmarkRoutePatterns matches and weighs a request among patterns with an inner "*", wherever a
// file can have many of them.
func BenchmarkRoutePatterns(b *testing.B) {
	for _, n := range []int{10, 1000} {
		var routes []string
		var each []policy.Policy
		weighted := perSecond("weighted", 10, "user")
		weighted.Weights = policy.Weights{By: "route", Weights: map[string]int64{}}
		for i := range n {
			route := fmt.Sprintf("/v1/orgs/*/things%d/*", n-i)
			routes = append(routes, route)
			weighted.Weights.Weights[route] = 2
			p := perSecond(fmt.Sprint("p", i), 10, "user")
			p.When = policy.Condition{"route": {OneOf: []string{route}}}
			each = append(each, p)
		}
		listed := perSecond("listed", 10, "user")
		listed.When = policy.Condition{"route": {OneOf: routes}}
		for _, c := range []struct {
			name     string
			policies []policy.Policy
			cost     int64
		}{{"policies", each, 1}, {"list", []policy.Policy{listed}, 1}, {"weights", []policy.Policy{weighted}, 2}} {
			b.Run(fmt.Sprintf("%s=%d", c.name, n), func(b *testing.B) {
				s, err := policy.NewSet(c.policies...)
				if err != nil {
					b.Fatal(err)
				}
				req := &policy.Request{Attributes: attributes{"user": "ann", "route": "/v1/orgs/acme/things7/42"}}
				var room [8]*policy.Policy
				b.ReportAllocs()
				for b.Loop() {
					all, err := s.Match(req, room[:0])
					if err != nil || len(all) != 1 {
						b.Fatal(matched(s, req.Attributes))
					}
					if cost, _, err := all[0].Costs(req); err != nil || cost != c.cost {
						b.Fatal(cost, err)
					}
				}
			})
		}
	}
}
