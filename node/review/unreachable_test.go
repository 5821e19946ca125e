package review_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
)

// gateway is the example of a gateway to language models.
const gateway = `
prices: {"large-*": {input_tokens: 3, output_tokens: 15}, default: {input_tokens: 0.2, output_tokens: 0.8}}
policies:
  chat:
    key: [tenant, model]
    limits: {input_tokens: 200k/min, output_tokens: 40k/min, in_flight: 50}
    tiers: {free: {limits: {input_tokens: 10k/min, in_flight: 2}}}
    with: [spend]
  spend: {key: [tenant], limits: {price: 2000/month}}`

// TestUnreachableRules has policies and limits that never apply, or never admit anything.
func TestUnreachableRules(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"an attribute that nothing sends", `
policies:
  login: {when: {rout: /v1/login}, key: [user], limits: [{rate: 5/min}]}
  api: {when: {user: present}, key: [usr], limits: [{rate: 5/min}]}`, `
f:4:18: attribute "rout" is not built in: did you mean "route"? If your own code sends it, write attributes: {rout: {}} above the policies
f:5:38: attribute "usr" is not built in: did you mean "user"? If your own code sends it, write attributes: {usr: {}} above the policies`},
		{"everywhere", `
attributes: {api_kye: {hash: true}, used: {hash: true}}
exempt: [{Host: a.example}]
policies:
  a:
    when: {tenant: present, not: {metod: GET}}
    key: ["used|tennat"]
    cost: {by: modle, weights: {x: 2}}
    limits: [{rate: 5/min, when: {model: x}}]
    tiers: {t: {limits: [{rate: 6/min, when: {teir: x}}]}}
  b: {when: {tenant: absent}, key: [api_key], limits: [{rate: 5/min, when: {hots: x}}]}`, `
f:3:14: attribute "api_kye": no policy uses it, and it does not apply to "api_key": did you mean "api_key"?
f:4:11: attribute "Host" is not built in: did you mean "host"? If your own code sends it, write attributes: {Host: {}} above the policies
f:7:35: attribute "metod" is not built in: did you mean "method"? If your own code sends it, write attributes: {metod: {}} above the policies
f:8:11: attribute "tennat" is not built in: did you mean "tenant"? If your own code sends it, write attributes: {tennat: {}} above the policies
f:9:12: attribute "modle" is not built in: did you mean "model"? If your own code sends it, write attributes: {modle: {}} above the policies
f:11:47: attribute "teir" is not built in: did you mean "tier"? If your own code sends it, write attributes: {teir: {}} above the policies
f:12:77: attribute "hots" is not built in: did you mean "host"? If your own code sends it, write attributes: {hots: {}} above the policies`},
		{"attributes of a program's own", `
attributes: {usr: {hash: true}, path: {}}
policies:
  a: {when: {user: present, port: x, post: x, role: x, mode: x, model: y, id: x, code: z}, key: [usr], limits: [{rate: 5/min}]}
  b: {when: {user_id: x, user_ip: present, key1: z, key2: z, router: z, path: z, zone: z, org: z, orgs: z}, key: [x], limits: [{rate: 5/min}]}`, ""},
		{"attributes of Envoy's configuration", `
policies:
  a: {when: {domain: [x], descriptor: ["routes,Method"], routes: [a], not: [{Method: [get]}]}, key: [routes, Method], limits: [{rate: 5/min}]}`, ""},
		{"units", `
units: [image, images]
policies:
  a: {key: [x], limits: {input_tokens: 5/s, output_tokens: 5/s, image: 5/s, images: 6/s}}
  b: {key: [x], limits: {inputtokens: 5/s, Output_tokens: 5/s}}
  c: {key: [x], limits: {input_tokens: 5/s}}`, `
f:6:26: unit "inputtokens" differs from "input_tokens" elsewhere in this file: did you mean "input_tokens"? If not, list both in the top-level "units"
f:6:44: unit "Output_tokens" differs from "output_tokens" elsewhere in this file: did you mean "output_tokens"? If not, list both in the top-level "units"`},
		{"prices", `
prices: {by: modle, large: {input_tokens: 3}, small: {Input_tokens: 2}}
policies:
  a: {key: [x, model], limits: {input_tokens: 5/s, output_tokens: 5/s, price: 5/day, in_flight: 3, requests: 1/s}}
  b: {key: [model], limits: {input_tokens: 5/s}}`, `
f:3:1: prices: "output_tokens" has no price, so it costs nothing: add it, with a price of 0 if that is intended
f:3:10: attribute "modle" is not built in: did you mean "model"? If your own code sends it, write attributes: {modle: {}} above the policies
f:3:55: unit "Input_tokens" differs from "input_tokens" elsewhere in this file: did you mean "input_tokens"? If not, list both in the top-level "units"`},
		{"prices that say all", `
prices: {large: {input_tokens: 3, output_tokens: 0}, default: {input_tokens: 2, output_tokens: 0}}
policies:
  a: {key: [x], limits: {input_tokens: 5/s, output_tokens: 5/s, price: 5/day}}`, ""},
		{"a gateway to language models", gateway, ""},
		{"maps that admit nothing", `
policies:
  a: {key: [x], limits: {requests: 0/s, images: {rate: 5/s, burst: 0}, in_flight: 0}, tiers: {t: {limits: {in_flight: 0, requests: 0/s}}}}`, `
f:4:61: policy "a": a burst of 0 denies every request, whatever the rate: remove it, or also write rate: 0/s if that is intended`},
		{"limits that admit nothing", `
policies:
  a: {key: [x], limits: [{rate: 5/min, burst: 0}, {rate: 0/s}, {quota: 0/day}]}
  d: {key: [x], limits: [{rate: 0/h, burst: 0}, {quota: 5/day, burst: 0}]}
  b: {key: [x], limits: [{algorithm: pacer, rate: 5/s, burst: "0"}, {rate: 0/s, burst: 5}, {rate: 0/s, when: {x: y}}]}
  c: {key: [x], limits: [{rate: 5/s}], tiers: {t: {limits: [{rate: 0/s}]}}, overrides: {o: {limits: [{rate: 5/s, burst: 0}]}}}`, `
f:4:40: policy "a": a burst of 0 denies every request, whatever the rate: remove it, or also write rate: 0/s if that is intended
f:5:64: policy "d": a burst of 0 denies every request, whatever the quota: remove it, or also write quota: 0/day if that is intended
f:6:56: policy "b": a burst of 0 denies every request, whatever the rate: remove it, or also write rate: 0/s if that is intended
f:7:114: policy "c": a burst of 0 denies every request, whatever the rate: remove it, or also write rate: 0/s if that is intended`},
		{"values that are never sent", `
exempt: [{route: healthz}, {host: "https://a.example/x"}]
policies:
  a: {when: {method: [get, GET, PSOT, FOO, "*"], route: [/a, v1/b, "*.json", "^/c$", GET /d, "https://a.example/e"]}, key: [x], limits: [{rate: 5/min}]}
  b: {when: {user: presnt, client_ip: "2001:DB8::1"}, key: [x], limits: [{rate: 5/min}]}
  c: {when: {user: true}, key: [user], limits: [{rate: 5/min}]}`, `
f:3:11: route: "healthz" never matches, and is not corrected where it would lift a limit: write "/healthz"
f:3:29: host: "https://a.example/x" never matches, because a host has no path: write host: "a.example" and route: "/x"
f:5:33: method: "PSOT" is not a standard method: write "POST"
f:5:78: route: "^/c$" is not a route: write a path with * for any text and {name} for one segment, and a list for alternatives. Percent-encode special characters that the path itself has
f:5:94: route: "https://a.example/e" never matches, because a route has no scheme or host: write "/e"
f:6:14: user: "presnt" looks like a misspelling: write present, or put the value in quotes
f:7:14: policy "c": "when" selects only the user "true", which is part of the key: write user: present to select any value, or put the value in quotes`},
		{"typographic quotes", `
policies: {a: {when: {route: “/v1/*”}, key: [x], limits: [{rate: 5/min}]}}`, `
f:3:30: “ is a typographic quote, which YAML treats as an ordinary character: write " or '`},
		{"values with colons", `
policies:
  a:
    when:
      model:
        - maker:small
        - urn:x:y
      address: [fe80::1, "dead:beef::1"]
    key: [x]
    limits: [{rate: 5/min}]`, ""},
		{"routes by name", `
policies: {a: {when: {route: [login, list-users, none]}, key: [x], limits: [{rate: 5/min}]}}`, ""},
		{"conditions that contradict each other", `
policies:
  a: {when: {user: absent}, key: ["user|id", user], limits: [{rate: 5/min, when: {user: present}}]}
  b: {when: {user: absent}, key: [user], on_missing: deny, limits: [{rate: 5/min}]}
  c:
    when: {route: [/a, "/b/*"], host: A.example}
    key: [x]
    limits:
      - {rate: 1/min, when: {route: /A/}}
      - {rate: 2/min, when: {route: /b/c}}
      - {rate: 3/min, when: {route: "/b*"}}
      - {rate: 4/min, when: {route: "*/c"}}
      - {rate: 5/min, when: {route: "/c*"}}
      - {rate: 6/min, when: {host: [a.example]}}
      - {rate: 7/min, when: {host: b.example}}`, `
f:4:46: policy "a": "when" selects requests without "user", which is part of the key, so every request is rejected: correct one of the two
f:4:83: policy "a": the limit never applies, because its condition on "user" contradicts the policy's "when": correct one of the two
f:14:30: policy "c": the limit never applies, because its condition on "route" contradicts the policy's "when": correct one of the two
f:16:30: policy "c": the limit never applies, because its condition on "host" contradicts the policy's "when": correct one of the two`},
		{"policies that others keep from limiting anything", `
exempt: [{route: ["/health*", /ready]}]
policies:
  a: {when: {route: /healthz, user: present}, key: [user], limits: [{rate: 5/min}]}
  b: {when: {user: x}, key: [user], limits: [{rate: 5/min}]}
  c: {when: {user: present}, key: [user], replaces: [b, d], limits: [{rate: 5/min}]}
  d: {when: {route: /x}, key: [x], limits: [{rate: 5/min}]}
  e: {when: {user: y, route: /y}, key: [], unlimited: true}
  f: {when: {user: absent}, key: [], unlimited: true}
  g: {when: {user: y}, key: [], unlimited: true, replaces: [c]}`, `
f:5:7: policy "a": every request that it matches is exempt (exempt 1), so it limits nothing: remove one of the two
f:7:54: policy "c" replaces policy "b" for every request that "b" matches, so "b" limits nothing: narrow the "when" of "c"
f:9:44: policy "e" is unlimited, but policy "c" still limits its requests: add replaces: [c], or exempt them`},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := strings.Join(warnings(t, "version: 1\n"+c.text+"\n"), "\n")
			if diff := cmp.Diff(strings.TrimPrefix(c.want, "\n"), got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestErrorsAndWarnings(t *testing.T) {
	const limits = "key: [], limits: {requests: 1/s}"
	for fields, want := range map[string]string{
		"policies: {a: {when: {method: post, route: POST /a}, " + limits + "}}":                                           "",
		"policies: {a: {when: {mode: 'preset', route: '/*.*'}, " + limits + "}}":                                          "",
		"attributes: {hosts: {}}, policies: {a: {when: {hosts: x}, " + limits + "}}":                                      "",
		"policies: {a: {when: {not: {method: get}}, " + limits + "}}":                                                     "error",
		"exempt: [{route: GET /a}], policies: {}":                                                                         "error",
		"policies: {a: {" + limits + "}, b: {when: {route: v1/a}, replaces: [a], " + limits + "}}":                        "error",
		"policies: {a: {when: {route: '/users/[0-9]+'}, " + limits + "}}":                                                 "error",
		"policies: {a: {when: {route: '/v1/.*'}, " + limits + "}}":                                                        "error",
		"policies: {a: {key: [], limits: {requests: 0/s}}}":                                                               "",
		"policies: {a: {when: {custmer: x}, key: [customer], limits: {requests: 1/s}}}":                                   "warning",
		"policies: {a: {when: {domain: edge, path: /a}, " + limits + "}}":                                                 "",
		"policies: {a: {key: [apiKey], limits: {requests: 1/s}}}":                                                         "",
		"api_keys: {}, policies: {a: {key: [apiKey], limits: {requests: 1/s}}}":                                           "error",
		"policies: {a: {cost: {by: route, weights: {'/a/.*': 2}}, key: [], limits: {requests: 9/s}}}":                     "error",
		"policies: {a: {key: [], limits: [{rate: 1/h, when: {x: y}}, {rate: 1/s}], tiers: {t: {limits: [{rate: 9/s}]}}}}": "error",
	} {
		text := "{version: 1, " + fields + "}"
		report := review.File("f", setOf(t, text))
		got := strings.Repeat("error", len(report.Errors)) + strings.Repeat("warning", len(report.Warnings))
		if _, err := review.Parse("f", []byte(text)); got != want || (err != nil) != (want == "error") {
			t.Errorf("%s: got %+v and %v, want %q", fields, report, err, want)
		}
	}
}

// TestReadme: the policies that people copy first cause no warnings.
func TestReadme(t *testing.T) {
	text, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	read := 0
	for i, m := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(text, -1) {
		set, err := policy.Parse("README.md", m[1])
		if err != nil { // an extract, or no policies
			continue
		}
		read++
		for _, warning := range review.Warnings(fmt.Sprintf("README.md, example %d", i+1), m[1], set) {
			t.Error(warning)
		}
	}
	if read == 0 {
		t.Error("no example is read")
	}
}

// BenchmarkWarnings reviews as many policies as a file may have, each with attributes of its own.
func BenchmarkWarnings(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			text := []byte("version: 1\npolicies:\n")
			for i := range n {
				text = fmt.Appendf(text, "  p%d: {when: {route: /v/%d}, key: [user%c%c%c], limits: [{rate: 5/min}]}\n", i, i, 'a'+i%26, 'a'+i/26%26, 'a'+i/676)
			}
			set, err := policy.Parse("f", text)
			if err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				review.Warnings("f", text, set)
			}
		})
	}
}
