package review_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
)

// A notation is how another program writes routes. Its formats take the name of a parameter.
type notation struct {
	name         string
	wholes       []string // formats for a whole route
	segment      []string // parameters for one segment
	rest         []string // parameters for the rest of the path
	alternatives []string // formats for one of two literal segments
	isSupported  bool     // it must not be refused
}

var notations = []notation{
	{name: "policy files", segment: []string{"{%s}"}, rest: []string{"*", "{%s...}", "**"}, isSupported: true},
	{name: "plain Express", segment: []string{":%s"}, rest: []string{"*"}, isSupported: true},
	{name: "Flask", segment: []string{"<%s>", "<int:%s>", "<uuid:%s>"}, rest: []string{"<path:%s>"}, isSupported: true},
	{
		name: "Express", segment: []string{":%s", ":%s?", `:%s(\d+)`, ":%s.:ext", "{:%s}"},
		rest: []string{"*%s", ":%s*", ":%s+", "(.*)", ":%s(.*)", "{*%s}"}, alternatives: []string{"(%s|%s)", ":kind(%s|%s)"},
	},
	{
		name: "Flask with converters", segment: []string{"<int(min=1):%s>", "<string(length=3):%s>", "<%s>.5"},
		rest: []string{"<path:%s>"}, alternatives: []string{"<any(%s,%s):kind>"},
	},
	{
		name: "OpenAPI", segment: []string{"{%s}", "{%s}.{format}", "{%s:[0-9.]+}", "{%s:int}", "{user.%s}", "[%s]"},
		rest: []string{"{%s+}", "{+%s}", "{%s:path}", "{%s=**}", "{*%s}", "[...%s]"}, alternatives: []string{"{%s,%s}"},
	},
	{
		name: "nginx", wholes: []string{"= %s", "=%s", "^~ %s", "~ ^%s$", "~* %s", "~%s", "location %s"},
		segment: []string{"[^/]+", `\d+`}, rest: []string{".*", "(.*)"}, alternatives: []string{"(%s|%s)"},
	},
	{
		name: "regular expressions", wholes: []string{"%s", "%s", "^%s", "%s$", "%s/?", "%s.*", "(?i)%s", "%s(/.*)?"},
		segment:      []string{"[^/]+", `\d+`, `\w+`, "[0-9]+", ".+", ".*", "(?P<%s>[^/]+)", "(.+)"},
		rest:         []string{".*", ".+", "(.*)", ".*?"},
		alternatives: []string{"(%s|%s)", "(?:%s|%s)", "%s|%s"},
	},
}

// generator returns values of conditions, each with a value of a request that it describes.
type generator struct{ *rand.Rand }

func (g generator) pick(from ...string) string { return from[g.IntN(len(from))] }

func (g generator) word() string { return g.pick("api", "v1", "users", "sign-up", "orders", "a_b") }

func (g generator) route(n notation) (written, sent string) {
	parameter := func(formats []string) string {
		return "/" + strings.ReplaceAll(g.pick(formats...), "%s", g.pick("id", "name", "user_id"))
	}
	written = "/" + g.word()
	sent = written
	for range g.IntN(3) {
		switch word := g.word(); {
		case g.IntN(2) == 0:
			written, sent = written+parameter(n.segment), sent+"/7.5"
		case n.alternatives != nil && g.IntN(2) == 0:
			written, sent = written+"/"+fmt.Sprintf(g.pick(n.alternatives...), "other", word), sent+"/"+word
		default:
			written, sent = written+"/"+word, sent+"/"+word
		}
	}
	if g.IntN(3) == 0 {
		written, sent = written+parameter(n.rest), sent+"/x/y"
	}
	if n.wholes != nil {
		written = fmt.Sprintf(g.pick(n.wholes...), written)
	}
	return written, sent
}

// several writes a value after another, as one text.
func (g generator) several(other, value string) string {
	return fmt.Sprintf(g.pick("%s,%s", "%s, %s", "%s %s", "%s|%s", "%s | %s", "(%s|%s)", "%s;%s", "%s or %s", "{%s,%s}"), other, value)
}

func (g generator) condition() (attribute, written, sent string, isSupported bool) {
	switch g.IntN(8) {
	case 0:
		sent = g.pick("POST", "PUT", "DELETE")
		return "method", g.pick(sent, strings.ToLower(sent), g.several("PATCH", sent), "PATCH/"+sent, "PATCH-"+sent,
			"^"+sent+"$", "ANY", "all", ".*", "*", "!GET", "not GET", sent+" /"), sent, false
	case 1:
		sent = g.word() + ".example"
		return "host", g.pick(sent, "https://"+sent, sent+":8443", "*.example", ".example", "."+sent, "_", "{sub}.example",
			":sub.example", "<sub>.example", ".*.example", `~^.+\.example$`, "(www.)?"+sent, g.several("b.example", sent)), sent, false
	case 2:
		sent = fmt.Sprint("10.1.2.", 1+g.IntN(200))
		return g.pick("ip", "client_ip"), g.pick(sent, "10.0.0.0/8", "10.1.*", "10.1.", "10.1.2", "10/8", "10.1.2.x", "private",
			"10.1.2.0-10.1.2.255", "10.1.2.0-255", "10.0.0.0/255.0.0.0", "10.0.0.0 255.0.0.0", `10\..*`, "10..*",
			g.several("192.0.2.1", sent)), sent, false
	case 3:
		written, sent = g.route(notations[0])
		return "route", g.several("/other", written), sent, false
	case 4:
		written, sent = g.route(notations[0])
		return g.pick("path", "uri", "URL", "routes", "Route"), written, sent, false
	}
	n := notations[g.IntN(len(notations))]
	written, sent = g.route(n)
	return "route", written, sent, n.isSupported
}

// TestConditionsMatchOrAreRefused: a condition is refused, or matches the request that it describes.
func TestConditionsMatchOrAreRefused(t *testing.T) {
	const limits = "key: [], limits: {requests: 1/s}"
	places := map[string]func(*policy.Set, *policy.Request) bool{
		"exempt: [{%s: %q}], policies: {}": (*policy.Set).Exempt,
		"policies: {p: {when: {%s: %q}, " + limits + "}}": func(s *policy.Set, req *policy.Request) bool {
			found, _ := s.Match(req, nil)
			return len(found) == 1
		},
	}
	for seed := range uint64(1000) {
		attribute, written, sent, isSupported := generator{rand.New(rand.NewPCG(seed, 0))}.condition()
		sentAs := attribute
		if strings.HasPrefix(sent, "/") { // gateways send it under this name only
			sentAs = "route"
		}
		for place, matches := range places {
			fields := fmt.Sprintf(place, attribute, written)
			set, err := review.Parse("f", []byte("{version: 1, "+fields+"}"))
			switch {
			case err != nil && isSupported:
				t.Errorf("seed %d: %s: %v", seed, fields, err)
			case err != nil:
			case !matches(set, &policy.Request{Attributes: map[string]string{sentAs: sent}}):
				t.Errorf("seed %d: %s is accepted, but does not match %s", seed, fields, sent)
			case sentAs == "route" && matches(set, &policy.Request{Attributes: map[string]string{sentAs: "/else" + sent}}):
				t.Errorf("seed %d: %s also matches /else%s", seed, fields, sent)
			}
		}
	}
}

func parseCondition(when string) (*policy.Set, error) {
	return review.Parse("f", []byte("{version: 1, policies: {p: {when: {"+when+"}, key: [], limits: {requests: 1/s}}}}"))
}

// TestUnusualValuesMatch has values that are right, although they look like another program's syntax.
func TestUnusualValuesMatch(t *testing.T) {
	for when, sent := range map[string]string{
		`route: "/v1beta/models/*:generateContent"`: "/v1beta/models/m:generateContent",
		`route: "/v1/{name}:cancel"`:                "/v1/7:cancel",
		`route: "/v1/**search"`:                     "/v1/a/research",
		`route: "/odata/Items(*)"`:                  "/odata/Items(7)",
		`route: "/odata/$batch"`:                    "/odata/$batch",
		`route: "/maps/@{lat},{lng}"`:               "/maps/@52.5,13.4",
		`route: "/tags/c++"`:                        "/tags/c++",
		`route: "/~ann/café"`:                       "/~ann/café",
		`route: "/a%7Cb%20c"`:                       "/a|b c",
		`route: "/%2E*"`:                            "/.env",
		`route: "/.well-known/*"`:                   "/.well-known/x",
		`route: "/{$}"`:                             "/",
		`route: "*.json"`:                           "/a.json",
		`route: [/login, "/login.*"]`:               "/login.json",
		`route: "/shop.v1.Orders/*"`:                "/shop.v1.Orders/List",
		`route: "shop.v1.Orders/List"`:              "/shop.v1.Orders/List",
		`route: "users#show"`:                       "users#show",
		`route: "api:user-list"`:                    "api:user-list",
		`route: "/users/:id"`:                       "/users/:id",
		`method: M-SEARCH`:                          "M-SEARCH",
		`method: tools/call`:                        "tools/call",
		`method: "/shop.v1.Orders/*"`:               "/shop.v1.Orders/List",
		`host: "api.*"`:                             "api.example",
		`host: my_service`:                          "my_service:8080",
		`host: bücher.example`:                      "xn--bcher-kva.example",
		`host: "[::1]:80"`:                          "[::1]",
		`ip: "2001:db8:*"`:                          "2001:db8::1",
		`ip: unknown`:                               "unknown",
		`user: "auth0|7, or (8)"`:                   "auth0|7, or (8)",
	} {
		set, err := parseCondition(when)
		if err != nil {
			t.Error(err)
			continue
		}
		attribute, _, _ := strings.Cut(when, ":")
		if found, _ := set.Match(&policy.Request{Attributes: map[string]string{attribute: sent}}, nil); len(found) != 1 {
			t.Errorf("%s does not match %s", when, sent)
		}
	}
}

func TestRefusalsSayWhatToWrite(t *testing.T) {
	for when, want := range map[string]string{
		`method: "POST, PUT"`:       "write [POST, PUT]",
		`method: "get|post"`:        "write [GET, POST]",
		`method: ANY`:               "remove the condition",
		`route: "/login, /signup"`:  "write [/login, /signup]",
		`route: "/api/.*"`:          `write "/api/*" for any text`,
		`route: "/api.*"`:           `write "/api*" for any text, or ["/api", "/api.*"] for format suffixes`,
		`route: "/(login|signup)"`:  "a list for alternatives",
		`route: location /api`:      "standard method",
		`route: "/files/*path"`:     "write * alone",
		`route: a.example/login`:    `write host: "a.example" and route: "/login"`,
		`route: "/search?q=*"`:      `write "/search"`,
		`host: .a.example`:          `write [a.example, "*.a.example"]`,
		`host: a.example b.example`: "write [a.example, b.example]",
		`ip: "10.0.0.1, 10.0.0.2"`:  "write [10.0.0.1, 10.0.0.2]",
		`ip: 10.0.0.0/33`:           "write 192.0.2.1, 10.0.0.0/8",
		`tier: "free, pro"`:         "write [free, pro]",
		`path: /login`:              `did you mean "route"?`,
		`tennant: present`:          `did you mean "tenant"?`,
	} {
		if _, err := parseCondition(when); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", when, err, want)
		}
	}
}
