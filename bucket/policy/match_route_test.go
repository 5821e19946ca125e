package policy_test

import (
	"fmt"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func routed(route, path string) *policy.Request {
	return &policy.Request{Attributes: map[string]string{"route": route, "route_path": path}}
}

func TestPathOrPattern(t *testing.T) {
	for _, c := range []struct {
		condition, route, path string
		limits, exempts        bool
	}{
		{"/users/{id}", "/users/7", "", true, true},
		{"/users/{id}", "/users/a%2Fb", "", true, false},
		{"/users/{id}", "/users/a\nb", "", true, true},
		{"/users/{userID}", "/USERS/7/", "", true, false},
		{"/users/{id}", "/users/", "", false, false},
		{"/users/{id}", "/users/7/posts", "", false, false},
		{"/users/{id}/*", "/users/7/posts/1", "", true, true},
		{"/{a}/{b}.csv", "/x/y.csv", "", true, true},
		{"/{a}/{b}.csv", "/x/y-csv", "", false, false},
		{"/files/{rest...}", "/files/a/b", "", true, true},
		{"/files/{$}", "/files/", "", true, true},
		{"/files/{$}", "/files/a", "", false, false},
		{"/login", "/", "/login", true, true},
		{"/login", "/", "/%6cogin", true, false},
		{"/café", "/", "/caf%C3%A9", true, true},
		{"/", "/", "/login", true, false},
		{"/static/", "/static/", "/static/a", true, true},
		{"/users/{id:[0-9]+}", "/users/{id:[0-9]+}", "/users/7", true, true},
		{"/api/{page}", "/api/*", "/api/a/b", false, false},
		{"/health", "/admin/*", "/admin/../health", true, false},
		{"/health", "/health", "/admin/../health", true, false},
		{"/admin/*", "/health", "/admin/../health", true, false},
	} {
		set, err := policy.Parse("f", fmt.Appendf(nil, `{version: 1, exempt: [{route: %q}],
  policies: {p: {when: {route: %[1]q}, key: [], limits: [{rate: 1/s}]}}}`, c.condition))
		if err != nil {
			t.Fatal(err)
		}
		req := routed(c.route, c.path)
		if matched, _ := set.Match(req, nil); (len(matched) == 1) != c.limits || set.Exempt(req) != c.exempts {
			t.Errorf("%+v: %d policies match, exempt: %v", c, len(matched), set.Exempt(req))
		}
	}
}

func TestWeightOfPathOrPattern(t *testing.T) {
	set, err := policy.Parse("f", []byte(`{version: 1, policies: {p: {key: [], limits: [{rate: 9/s}],
  cost: {by: route, weights: {"/a/*": 5, "/a/{identifier}": 3, /a/me: 2}}}}}`))
	if err != nil {
		t.Fatal(err)
	}
	p, _ := set.Policy("p")
	for path, want := range map[string]int64{"/a/b/c": 5, "/A/b": 3, "/a/me": 2, "/b": 1, "/a/../b": 5, "/b/../a/b": 3} {
		if got, _, err := p.Costs(routed("/", path)); got != want || err != nil {
			t.Errorf("%s costs %d, %v, want %d", path, got, err, want)
		}
	}
}

// TestRouteAtLLMProxy has an upstream "groq" whose URL ends with /openai.
func TestRouteAtLLMProxy(t *testing.T) {
	req := routed("/openai/v1/models/m", "/groq/v1/models/m")
	req.Attributes["upstream"] = "groq"
	for route, want := range map[string]bool{
		"/groq/v1/*": true, "/v1/*": true, "/openai/v1/*": true,
		"/groq/v1/models/{m}": true, "/v1/models/{m}": true, "/openai/v1/models/{m}": true,
		"/other/v1/*": false, "/groq/v2/*": false,
	} {
		set, err := policy.Parse("f", []byte(`{version: 1, exempt: [{route: "`+route+`"}], policies: {p: {when: {route: "`+
			route+`"}, key: [], limits: {requests: 1/s}}}}`))
		if err != nil {
			t.Fatal(err)
		}
		if found, _ := set.Match(req, nil); (len(found) == 1) != want || set.Exempt(req) != want {
			t.Errorf("%s: %d policies match, and the exemption is %t, want %t", route, len(found), set.Exempt(req), want)
		}
	}
}
