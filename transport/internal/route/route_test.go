package route_test

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/route"
)

// A limiter in front of a router knows no pattern, and the router may keep segments that cleaning removes.
func TestRemovedSegmentsEscapeNoLimit(t *testing.T) {
	set, err := policy.Parse("limits.yaml", []byte(`version: 1
exempt: [{route: /health}]
policies:
  p: {when: {route: ["/users/{id}", "/{org}/health"]}, key: [], limits: [{rate: 1/d}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	for target, want := range map[string]int{
		"/users/1": 1, "/users/;a": 1, "/users/;": 1, "/users/%2e%2e": 1, "/;a/health": 1, "/./health": 1,
		"/users/": 0, "/health": 0, "/health?a=/;": 0,
	} {
		req := policy.Request{Attributes: map[string]string{}}
		route.Set(req.Attributes, target, "")
		if matched, err := set.Match(&req, nil); err != nil || len(matched) != want {
			t.Errorf("%s matches %d policies, want %d; error: %v", target, len(matched), want, err)
		}
	}
}
