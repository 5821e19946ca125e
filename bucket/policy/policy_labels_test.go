package policy_test

import (
	"slices"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestRouteLabels(t *testing.T) {
	set, err := policy.Parse("limits.yaml", []byte(`
version: 1
policies:
  api:
    when: {route: "/v1/*"}
    key: [user]
    cost: {by: route, weights: {"/v1/*/export": 2}}
    limits: [{rate: 9/s}, {rate: 5/s, when: {route: /v1/login}}]
`))
	if err != nil {
		t.Fatal(err)
	}
	labels := set.RouteLabels()
	names := slices.Concat(labels.Patterns, []string{"none"})
	for route, want := range map[string]string{
		"/v1/a": "/v1/*", "/v1/a/export": "/v1/*/export", "/v1/Login/": "/v1/login", "/V2": "none", "": "none",
	} {
		req := policy.Request{Attributes: map[string]string{"route": route}}
		var got string
		if n := testing.AllocsPerRun(1, func() { got = names[labels.Index(&req)] }); n != 0 || got != want {
			t.Errorf("%q: %q with %v allocations, want %q with none", route, got, n, want)
		}
	}
}
