package e2e

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

const (
	twoADay     = "limits: {requests: 2/d}"
	twoImported = "rate_limit: {unit: day, requests_per_unit: 2}"
	tokenBudget = "p: {key: [ip], cost: {after: true}, limits: {output_tokens: 1000/d}}"
	byAddress   = "p: {key: [ip], " + twoADay + "}"
	signedIn    = "anonymous: {when: {user: absent}, key: [ip], limits: {requests: 99/d}}, " +
		"p: {when: {user: present}, key: [user], " + twoADay + "}"
	nested = "{key: tenant, descriptors: [{key: user, " + twoImported + "}]}"
)

// actions returns an entry of rate_limits with the given keys.
func actions(keys ...string) string {
	var all []string
	for _, key := range keys {
		header := cmp.Or(map[string]string{"path": ":path", "route": ":path"}[key], "x-api-key")
		all = append(all, fmt.Sprintf("{request_headers: {header_name: %q, descriptor_key: %s}}", header, key))
	}
	return "{actions: [" + strings.Join(all, ", ") + "]},"
}

var usualMistakes = []setup{
	{name: "another domain", imported: "{key: user, " + twoImported + "}", descriptors: actions("user"),
		edits: []string{"domain: edge", "domain: prod"}, warning: `domain "prod" and the keys "user" match no policy`},
	{name: "another key", imported: "{key: user, " + twoImported + "}", descriptors: actions("client"),
		warning: `The nearest is "edge.user"`},
	{name: "another order", imported: nested, descriptors: actions("user", "tenant"), warning: "another order"},
	{name: "another nesting", imported: nested, descriptors: actions("tenant") + actions("user"), warning: "keys differ"},
	{name: "another generic_key", imported: "{key: generic_key, value: slow, " + twoImported + "}",
		descriptors: "{actions: [{generic_key: {descriptor_value: slowpath}}]}", warning: `"generic_key" has another value`},
	{name: "key in separate descriptors", policies: "p: {key: [tenant, user], " + twoADay + "}",
		descriptors: actions("tenant") + actions("user"), warning: "separate descriptors", denied: true},
	{name: "path with a query", policies: "p: {when: {domain: edge, path: '/users/*e'}, key: [], " + twoADay + "}",
		descriptors: actions("path"), warning: "has a query"},
	// Envoy makes no call, so there is nothing to report.
	{name: "route without rate_limits", policies: byAddress, descriptors: " ", underRoute: true},
	{name: "removed access token", policies: byAddress, revoked: true, warning: "Envoy's calls are refused"},
	{name: "hits_addend under a route", policies: tokenBudget, underRoute: true, warning: "without hits",
		descriptors: `{actions: [{remote_address: {}}]}, {apply_on_stream_done: true, ` +
			`hits_addend: {format: "%RESP(x-output-tokens)%"}, actions: [{remote_address: {}}, ` +
			`{generic_key: {descriptor_key: drossel_charge, descriptor_value: output_tokens}}]}`},
	{name: "zero hits without after", policies: "p: {key: [ip], limits: {requests: 1000/d}}", warning: "zero hits",
		descriptors: `{hits_addend: {number: 0}, actions: [{remote_address: {}}]}, {apply_on_stream_done: true, ` +
			`hits_addend: {format: "%RESP(x-output-tokens)%"}, actions: [{remote_address: {}}]}`},
	{name: "zero hits and a named unit", warning: `"requests", which is never charged`,
		policies: "p: {key: [ip], cost: {after: true}, limits: {requests: 2/d, output_tokens: 1M/d}}",
		descriptors: `{hits_addend: {number: 0}, actions: [{remote_address: {}}]}, {apply_on_stream_done: true, ` +
			`hits_addend: {format: "%RESP(x-output-tokens)%"}, actions: [{remote_address: {}}, ` +
			`{generic_key: {descriptor_key: drossel_charge, descriptor_value: output_tokens}}]}`},
	{name: "only a charge", policies: tokenBudget, warning: "never asked",
		descriptors: `{apply_on_stream_done: true, hits_addend: {format: "%RESP(x-output-tokens)%"}, actions: [{remote_address: {}}, ` +
			`{generic_key: {descriptor_key: drossel_charge, descriptor_value: output_tokens}}]}`},
	{name: "only hits after the response", policies: tokenBudget, note: "only descriptors with several hits",
		descriptors: `{apply_on_stream_done: true, hits_addend: {format: "%RESP(x-output-tokens)%"}, actions: [{remote_address: {}}]}`},
	{name: "tokens as requests", warning: "same hits as tokens",
		policies: strings.Replace(tokenBudget, "1000", "1M", 1) + ", calls: {key: [ip], limits: {requests: 1M/d}}",
		descriptors: `{actions: [{remote_address: {}}]}, {apply_on_stream_done: true, ` +
			`hits_addend: {format: "%RESP(x-output-tokens)%"}, actions: [{remote_address: {}}]}`},
	{name: "wrong host", gateway: "nginx", policies: "p: {when: {host: api.example}, key: [ip], " + twoADay + "}",
		warning: `when: {host: "api.example"}`},
	{name: "route with a parameter", policies: "p: {when: {route: '/users/{id}'}, key: [ip], " + twoADay + "}", limited: true},
	{name: "user_id for user", policies: signedIn, descriptors: actions("ip", "user_id"), warning: `"user_id" instead of "user"`},
	{name: "apikey for api_key", policies: signedIn, keyOwner: "user: private", descriptors: actions("ip", "apikey"),
		warning: `"apikey" instead of "api_key"`},
	{name: "when and key in separate descriptors", policies: "p: {when: {route: '/users/*'}, key: [user], " + twoADay + "}",
		descriptors: actions("route") + actions("user"), warning: "separate descriptors", denied: true},
	{name: "tokens without after", policies: "p: {key: [ip], limits: {output_tokens: 1000/d}}", warning: "never charged"},
	{name: "no cost header", policies: tokenBudget, edits: []string{"x-output-tokens", "x-cost"}, warning: "never charged"},
	{name: "another unit", policies: strings.Replace(tokenBudget, "output_tokens", "words", 1), warning: `unit "words"`},
	{name: "in_flight", policies: "p: {key: [ip], limits: {in_flight: 1}}", warning: "only plain checks"},
	{name: "wrong auth-attribute", gateway: "nginx", policies: signedIn, keyOwner: "user: private",
		flags: "--auth-attribute api_key=X-Key", warning: "from X-Key"},
	{name: "no api_keys", policies: signedIn, warning: "add api_keys"},
	{name: "API key without a tenant", policies: "p: {when: {tenant: present}, key: [tenant], " + twoADay + "}",
		keyOwner: "user: private", warning: "but no tenant"},
}

var correctSetups = []setup{
	{name: "nobody has signed in", policies: signedIn, keyOwner: "user: private", anonymous: true},
	{name: "no auth-attribute", gateway: "nginx", policies: signedIn, keyOwner: "user: private", limited: true},
	{name: "nobody has the tier", keyOwner: "user: private", limited: true,
		policies: signedIn + ", gold: {when: {tier: gold}, key: [user], " + twoADay + "}"},
	{name: "idle proxy", gateway: "nginx", limited: true,
		policies: byAddress + ", gpu: {when: {upstream: local, tenant: present}, key: [], protect: {in_flight: 8}}"},
	{name: "route with the upstream", gateway: "proxy", keyOwner: "user: private", limited: true,
		policies: "p: {when: {route: /ai/v1/chat/completions}, key: [user], " + twoADay + "}"},
	{name: "idle route", policies: "p: {when: {route: /login}, key: [ip], " + twoADay + "}", note: "match no policy"},
	{name: "cost after the response", policies: strings.Replace(tokenBudget, "1000", "1M", 1)},
	{name: "zero hits, then the cost", policies: strings.Replace(tokenBudget, "1000", "1M", 1),
		descriptors: `{hits_addend: {number: 0}, actions: [{remote_address: {}}]}, {apply_on_stream_done: true, ` +
			`hits_addend: {format: "%RESP(x-output-tokens)%"}, actions: [{remote_address: {}}]}`},
}

func TestUsualMistakes(t *testing.T) { testSetups(t, usualMistakes) }

func TestCorrectSetups(t *testing.T) { testSetups(t, correctSetups) }

func testSetups(t *testing.T, setups []setup) {
	machine.Heavy(t)
	t.Parallel()
	for _, s := range setups {
		t.Run(s.name, func(t *testing.T) {
			d := s.run(t)
			var found string
			defer func() { t.Log(found) }()
			waitFor(t, "the findings", func() bool { // charges arrive after the responses
				found = trafficFindings(t, d)
				return strings.Contains(found, s.warning+s.note) &&
					strings.Contains(found, "warning: ") == (s.warning != "") && strings.Contains(found, "note: ") == (s.note != "")
			})
			if all := trafficFindings(t, d, "listeners", "requests"); s.warning == "" && all != found {
				t.Errorf("calls are reported as failing: %s", all)
			}
			if strings.Contains(found, "private") {
				t.Error("a finding has a value of a request")
			}
		})
	}
}

// TestMistakesOnDashboard looks at another node than the one that the gateways call.
func TestMistakesOnDashboard(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	s := setup{
		policies: "web: {when: {domain: edge}, key: [ip], " + twoADay + "}",
		edits:    []string{"domain: edge", "domain: <b>prod"},
	}
	d := s.run(t)
	other := startSwift(t, "--name", "other", "--join", d.gossip, "--policy", file(t, "limits.yaml", s.policyFile(t)))
	agreed(t, d, other)
	for range 3 {
		newWeb(t).get(t, d, "/v1/auth/login")
		newWeb(t).check(t, d, object{"attributes": object{strings.Repeat("W", 80): "private"}})
	}
	b := newBrowser(t)
	b.open("http://" + other.http + "/ui")
	b.shows(`domain "<b>prod"`, `The nearest is "web"`, "/v1/auth get 404", "WWW", "Some limits do not apply")
	b.fits("mistakes")
}
