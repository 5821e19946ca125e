package review_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestChangedConditions(t *testing.T) {
	const file = `version: 1
attributes: {ip: {ipv4: 32}}
exempt: [{route: /v1/health}]
policies:
  api: {when: {route: "/v1/*", tenant: present}, key: [tenant], usage: true, limits: [{rate: 9/s}]}
  files: {when: {route: "/files/{id}"}, key: [tenant], limits: [{when: {method: PUT}, quota: 9/month}]}
  office: {when: {route: /office, ip: 10.1.0.0/16}, key: [ip], limits: [{quota: 9/day}]}
  burst: {when: {route: /search}, key: [ip], limits: [{rate: 5/s}]}
  export: {when: {route: /export}, key: [tenant], with: [api], limits: [{rate: 1/s}]}
  partner: {when: {tenant: acme, not: {method: POST}}, key: [], replaces: [api], unlimited: true}
`
	for _, c := range []struct{ from, to, loser string }{
		{`"/v1/*"`, `["/v2/*", "/v1/*"]`, ""},
		{`"/v1/*"`, `"/v*"`, ""},
		{`route: "/v1/*", `, ``, ""},
		{`"/v1/*"`, `"/v2/*"`, "api"},
		{`"/v1/*"`, `"/v1/search"`, "api"},
		{`tenant: present`, `tenant: present, method: GET`, "api"},
		{`tenant: present`, `tenant: "*"`, ""},
		{`tenant: present`, `tenant: absent`, "api"},
		{`tenant: present`, `tenant: present, not: {route: /v1/free}`, "api"},
		{`tenant: present`, `tenant: present, not: {route: /v2/free}`, ""},
		{`tenant: present`, `tenant: present, not: {route: /v1/health}`, ""},
		{`10.1.0.0/16`, `10.0.0.0/8`, ""},
		{`10.1.0.0/16`, `10.1.1.0/24`, "office"},
		{`/search`, `/find`, ""},
		{`/export`, `/download`, "api"},
		{`method: PUT`, `method: [PUT, POST]`, ""},
		{`method: PUT`, `method: POST`, "files"},
		{`[{route: /v1/health}]`, `[{route: /v1/health, method: GET}]`, ""},
		{`[{route: /v1/health}]`, `[{route: "/v1/h*"}]`, "api"},
		{`[{route: /v1/health}]`, `[{route: [/v1/health, /files/7]}]`, "api files"},
		{`tenant: acme`, `tenant: acme, route: /v1/bulk`, ""},
		{`tenant: acme`, `tenant: [acme, globex]`, "api"},
		{`, not: {method: POST}`, ``, "api"},
		{`not: {method: POST}`, `not: {method: [POST, PUT]}`, ""},
		{`replaces: [api]`, `replaces: [api, export]`, "api"},
	} {
		var losers []string
		for _, l := range review.Changes("f", setOf(t, file), setOf(t, strings.Replace(file, c.from, c.to, 1))) {
			losers = append(losers, l.Policy)
			if l.Kind != review.OtherLoss {
				t.Errorf("%s could be refused", l)
			}
		}
		if got := strings.Join(losers, " "); got != c.loser {
			t.Errorf("%q to %q: got losses of %q, want %q", c.from, c.to, got, c.loser)
		}
	}
}

// Limits apply to all spellings of a route or a method, but conditions that lift them are literal.
func TestLossesOfOtherSpellings(t *testing.T) {
	fileWith := func(when string) *policy.Set {
		return setOf(t, "version: 1\npolicies: {api: {when: {"+when+"}, key: [tenant], usage: true, limits: [{rate: 1/s}]}}")
	}
	for _, c := range []struct {
		from, to string
		isLoss   bool
	}{
		{"method: [GET, HEAD]", "method: GET", false},
		{"method: GET", "method: HEAD", true},
		{"method: GET", "method: GET, tenant: present", false}, // the key needs it anyway
		{"method: GET", "method: GET, user: present", true},
		{"route: /V1/Search/", "route: /v1/search", false},
		{"route: /v1/", `route: "/v1/*"`, true}, // loses /v1
		{"method: GET, not: {method: GET, tier: pro}", "method: GET, not: {tier: pro}", true},
		{"method: PUT, not: {method: PUT, tier: pro}", "method: PUT, not: {tier: pro}", false},
		{"route: /v1/a, not: {route: /v1/a, tier: pro}", "route: /v1/a, not: {tier: pro}", true},
		{"route: /v1/a, not: {tier: pro}", "route: /v1/a, not: {route: /v1/a, tier: pro}", false},
	} {
		if got := review.Changes("f", fileWith(c.from), fileWith(c.to)); (got != nil) != c.isLoss {
			t.Errorf("%q to %q: got the losses %v", c.from, c.to, got)
		}
	}
}

// The matcher is the oracle: an edit after which some request is no longer billed must be reported.
func TestLostRequestsAreReported(t *testing.T) {
	machine.Sweep(t)
	tests := [][]string{
		{"route: /v1/a", `route: "/v1/*"`, `route: [/v1/a, /v2/a]`, `route: "/*/a"`, `route: "/v1/{id}"`,
			"route: /v1/", "route: /V1/A", `route: "/*"`},
		{"method: GET", "method: PUT", "method: [GET, POST]", "method: HEAD", "method: [GET, HEAD]"},
		{"tier: pro", "tier: present", "tier: absent"},
	}
	var requests []policy.Request
	for _, route := range []string{"/v1/a", "/v1/b", "/v1/b/c", "/v2/a", "/x", "/V1/a", "/V1/A", "/v1/a/", "/v1/", "/v1"} {
		for _, method := range []string{"GET", "HEAD", "POST", "PUT"} {
			for _, tier := range []string{"", "pro", "free"} {
				attributes := map[string]string{"tenant": "acme", "route": route, "method": method, "tier": tier}
				requests = append(requests, policy.Request{Attributes: attributes})
			}
		}
	}
	r := rand.New(rand.NewPCG(1, 0))
	condition := func() string {
		var all []string
		for _, i := range r.Perm(len(tests))[:1+r.IntN(2)] {
			all = append(all, tests[i][r.IntN(len(tests[i]))])
		}
		return strings.Join(all, ", ")
	}
	fileWith := func(conditions []any) *policy.Set {
		return setOf(t, fmt.Sprintf(`version: 1
exempt: [{%s}]
policies:
  api: {when: {%s, not: {%s}}, key: [tenant], usage: true, limits: [{rate: 1/s}]}
  free: {when: {%s, not: {%s}}, key: [], replaces: [api], unlimited: true}`, conditions...))
	}
	bills := func(set *policy.Set, req *policy.Request) bool {
		matched, _ := set.Match(req, nil)
		isAPI := func(p *policy.Policy) bool { return p.Name == "api" }
		replaces := func(p *policy.Policy) bool { return len(p.Replaced(req)) > 0 }
		return !set.Exempt(req) && slices.ContainsFunc(matched, isAPI) && !slices.ContainsFunc(matched, replaces)
	}
	for range 3000 {
		conditions := []any{condition(), condition(), condition(), condition(), condition()}
		before := fileWith(conditions)
		if got := review.Changes("f", before, fileWith(conditions)); got != nil {
			t.Fatalf("the unchanged file\n%s\nhas the losses %v", before.Text(), got)
		}
		conditions[r.IntN(len(conditions))] = condition()
		after := fileWith(conditions)
		lost := slices.IndexFunc(requests, func(req policy.Request) bool { return bills(before, &req) && !bills(after, &req) })
		if lost >= 0 && review.Changes("f", before, after) == nil {
			t.Errorf("from\n%s\nto\n%s\n%v is lost in silence", before.Text(), after.Text(), requests[lost].Attributes)
		}
	}
}
