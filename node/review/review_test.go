package review_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
)

func warnings(t *testing.T, text string) (all []string) {
	t.Helper()
	set, err := policy.Parse("f", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range review.Warnings("f", []byte(text), set) {
		all = append(all, p.String())
	}
	return all
}

func TestWarnings(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"nothing", "policies: {}", ""},
		{"no policy has a when", "policies: {a: {key: [], limits: [{rate: 1/s}]}, b: {key: [], limits: [{rate: 1/s}]}}", ""},
		{"for everything", `
policies:
  a: {when: {user: present}, key: [user], limits: [{rate: 1/s}], with: [b]}
  b: {key: [], limits: [{rate: 1/s}]}
  c: {when: {not: {user: root}}, key: [], limits: [{rate: 1/s}]}
  d: {key: [], limits: [{rate: 1/s}]}`,
			""},
		{"text that should be addresses", `
exempt: [{client: 10.0.0.0/8}, {ip: ["::1", 10.0.0.0/8]}]
policies:
  a: {when: {route: "/a", not: [{x: y}, {ip: 10.0.0.0/9}]}, key: [user], limits: [{rate: 1/s, when: {ip: 10.0.0.0/10}}]}
  b: {when: {client: 10.0.0.0/11}, key: [client], limits: [{rate: 1/s}], tiers: {t: {limits: [{rate: 2/s, when: {ip: 10.0.0.0/12}}]}}}`,
			`f:3:11: client: "10.0.0.0/8" is a network, but "client" is compared as text here, so no address matches: ` +
				"write attributes: {client: {ipv4: 32, ipv6: 64}} above the policies"},
		{"the tier of an API key", "api_keys: {keys: [{hash: " + strings.Repeat("ab", 32) + ", tier: free}, {hash: " + strings.Repeat("cd", 32) + ", tier: Paid}]}\n" +
			"policies: {a: {key: [user], limits: [{rate: 1/s}], tiers: {paid: {limits: [{rate: 2/s}]}}}}",
			`f:2:178: tier "Paid" is the same tier as "paid", because case and outer spaces are ignored: write "paid", or give it another name`},
		{"addresses", "attributes: {ip: {ipv4: 32}}\nexempt: [{ip: 10.0.0.0/8}]\npolicies: {a: {key: [ip], limits: [{rate: 1/s}]}}", ""},
		{"an address by its name", `
attributes: {user_ip: {hash: true}}
policies: {a: {key: ["user|ip", Client-IP, tip, user_ip], limits: [{rate: 1/s}]}}`,
			""},
		{"refused for what it lacks", `
policies:
  anonymous: {when: {user: absent, route: /a}, key: [], limits: [{rate: 1/s}]}
  user: {when: {user: present}, key: [user], limits: [{rate: 1/s}], with: [tenant, all]}
  tenant: {key: [user, tenant], limits: [{rate: 1/s}]}
  all: {key: [], limits: [{rate: 1/s}]}`,
			`f:6:3: policy "tenant": requests of policy "anonymous" have no "user", which is part of this key, so they are rejected: ` +
				`add a "when", or on_missing: skip`},
		{"refused with another", `
policies:
  anonymous: {when: {user: absent, ip: absent}, key: [], limits: [{rate: 1/s}], with: [caller]}
  caller: {when: {"user": nobody}, key: ["user|ip"], limits: [{rate: 1/s}]}`,
			`f:5:3: policy "caller": requests of policy "anonymous" have no "user|ip", which is part of this key, so they are rejected: ` +
				`add a "when", or on_missing: skip`},
		{"left out for what it lacks, or for a part of those only", `
policies:
  anonymous: {when: {user: absent}, key: [], limits: [{rate: 1/s}], with: [a, b, c, d]}
  a: {key: [user], on_missing: skip, limits: [{rate: 1/s}]}
  b: {key: [user], on_missing: deny, limits: [{rate: 1/s}]}
  c: {key: ["user|name"], limits: [{rate: 1/s}]}
  d: {key: [user], limits: [{rate: 1/s, when: {user: present}}]}`, ""},
		{"for none", `
policies:
  a: {when: {user: present, route: [/a/b, "/b/*"], not: [{method: GET}, {user: present, route: ["/b*", "/a*"]}]}, key: [], limits: [{rate: 1/s}]}
  b: {when: {user: absent, not: {user: absent}}, key: [], limits: [{rate: 1/s}]}
  c: {when: {route: "/*", not: {route: "/*"}}, key: [], limits: [{rate: 1/s}], with: [d]}
  d: {when: {user: present, not: {user: present}}, key: [], limits: [{rate: 1/s}]}`,
			`f:4:52: policy "a": "not" excludes every request that "when" selects, so the policy never applies: remove one of the two
f:5:28: policy "b": "not" excludes every request that "when" selects, so the policy never applies: remove one of the two
f:6:27: policy "c": "not" excludes every request that "when" selects, so the policy never applies: remove one of the two`},
		{"for some", `
policies:
  a: {when: {user: present, not: {user: root}}, key: [], limits: [{rate: 1/s}]}
  b: {when: {route: ["/a*", /b], not: [{route: "/a/*"}, {route: /b}, {user: x}]}, key: [], limits: [{rate: 1/s}]}
  c: {when: {user: present, not: {user: absent}}, key: [], limits: [{rate: 1/s}]}
  d: {when: {route: /a/b/c, not: {route: "*x*"}}, key: [], limits: [{rate: 1/s}]}`, ""},
		{"tiers", `
exempt: [{tier: Staff}]
policies:
  a: {when: {user: present}, key: [user], limits: [{rate: 1/s}], tiers: {Free: {limits: [{rate: 2/s}]}, free: {unlimited: true}, gold: {unlimited: true}, staff: {unlimited: true}}}
  b: {when: {tier: [gold, other, "f*"]}, key: [user], limits: [{rate: 1/s, when: {tier: FREE}}], tiers: {Gold: {unlimited: true}}}`,
			`f:3:11: tier "Staff" is the same tier as "staff", because case and outer spaces are ignored: write "staff", or give it another name
f:5:74: tier "Free" is the same tier as "free", because case and outer spaces are ignored: write "free", or give it another name
f:6:83: tier "FREE" is the same tier as "free", because case and outer spaces are ignored: write "free", or give it another name
f:6:106: tier "Gold" is the same tier as "gold", because case and outer spaces are ignored: write "gold", or give it another name`},
		{"tiers that are secrets", `
attributes: {tier: {hash: true}}
policies: {a: {key: [user], limits: [{rate: 1/s}], tiers: {Free: {limits: [{rate: 2/s}]}, free: {unlimited: true}}}}`, ""},
		{"overrides", `
attributes: {ip: {ipv6: 64}}
policies:
  a: {key: [ip], limits: [{rate: 1/s}], overrides: {"2001:db8::1": {unlimited: true}, 1.2.3.4: {unlimited: true}}}
  b: {key: [tenant, model], limits: [{rate: 1/s}], overrides: {"acme|x": {unlimited: true}, '"a|b"|x': {unlimited: true}}}
  c: {key: [user], limits: [{rate: 1/s}], overrides: {'a b': {unlimited: true}, '"a"': {unlimited: true}}}
  d: {key: ["user|ip"], limits: [{rate: 1/s}], overrides: {"2001:db8::1": {unlimited: true}}}`,
			`f:7:81: policy "c": override "\"a\"" never applies: the key is written "a"
f:8:60: policy "d": override "2001:db8::1" matches only the first attribute of "user|ip", never an address: write a separate policy for addresses`},
		{"spellings of routes", `
policies:
  a: {when: {route: [/a, /b]}, key: [], limits: [{rate: 1/s}]}
  b: {when: {route: /A/}, key: [], limits: [{rate: 1/s}]}
  c: {when: {route: /B, not: {route: /b}}, key: ["route|x"], limits: [{rate: 1/s}]}
  d: {when: {route: ["/a*", "/x//%79?z", "/50%25", "/", "/u/*/"]}, key: [], limits: [{rate: 1/s}]}`,
			`f:7:29: route: "/x//%79?z" never matches, because a route has no query: write "/x/y"`},
		{"ports of hosts", `
exempt: [{host: "A.example:8443"}]
policies: {a: {when: {host: [a.example, "[::1]", "::1", "[::1]:80"]}, key: [], limits: [{rate: 1/s}]}}`,
			""},
		{"overrides of networks", `
attributes: {ip: {ipv4: 24}}
policies: {a: {key: [ip], limits: [{rate: 1/s}], overrides: {10.0.0.1: {unlimited: true}, 10.0.1.0/24: {unlimited: true}}}}`,
			`f:4:62: policy "a": override "10.0.0.1" applies to all addresses that share its bucket: write "10.0.0.0/24"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := strings.Join(warnings(t, "version: 1\n"+c.text+"\n"), "\n")
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// FuzzWarnings: there is a place for every warning, and none of a text that Parse refuses.
func FuzzWarnings(f *testing.F) {
	for _, text := range []string{
		"version: 1\nexempt: [{ip: 10.0.0.0/8}]\npolicies: {a: {key: [ip], limits: [{rate: 1/s}], overrides: {'\"x\"': {unlimited: true}}}}",
		"version: 1\npolicies: {a: {key: [user], limits: [{rate: 1/s}]}, b: {when: {user: absent, not: {user: absent}}, key: [], unlimited: true}}",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		set, err := policy.Parse("f", text)
		if err != nil {
			return
		}
		for _, p := range review.Warnings("f", text, set) {
			if p.File != "f" || p.Line < 1 || p.Column < 1 || p.Text == "" {
				t.Errorf("a warning is nowhere: %+v", p)
			}
		}
	})
}
