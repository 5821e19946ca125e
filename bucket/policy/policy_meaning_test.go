package policy_test

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func parseFlow(t *testing.T, fields string) *policy.Set {
	t.Helper()
	set, err := policy.Parse("limits.yaml", []byte("{version: 1, "+fields+"}"))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func encodedKey(t *testing.T, set *policy.Set, name, attribute, value string) string {
	t.Helper()
	p, err := set.Policy(name)
	if err != nil {
		t.Fatal(err)
	}
	key, err := p.AppendKey(nil, &policy.Request{Attributes: map[string]string{attribute: value}})
	if err != nil {
		t.Fatal(err)
	}
	return string(key)
}

func TestKeysAreFolded(t *testing.T) {
	for _, c := range []struct {
		attribute, a, b string
		same            bool
	}{
		{"ip", "2001:db8::1", "2001:DB8::ffff", true},
		{"ip", "2001:db8::1", "2001:db8:0:1::1", false},
		{"ip", "192.0.2.1", "::ffff:192.0.2.1", true},
		{"ip", "192.0.2.1", "192.0.2.1:443", true},
		{"ip", "192.0.2.1", "192.0.2.2", false},
		{"ip", "no:address", "no:other", false},
		{"remote_address", "2001:db8::1", "2001:db8::2", true},
		{"client_ip", "2001:db8::1", "2001:db8::2", true},
		{"user", "2001:db8::1", "2001:db8::2", false},
		{"route", "/login", "/Login/", true},
		{"route", "/v1/login", "/v1%2Flogin;a=b", true},
		{"route", "/login", "/logins", false},
		{"tier", "pro", " Pro", true},
	} {
		set := parseFlow(t, "policies: {p: {key: ["+c.attribute+"], limits: {requests: 1/s}}}")
		if same := encodedKey(t, set, "p", c.attribute, c.a) == encodedKey(t, set, "p", c.attribute, c.b); same != c.same {
			t.Errorf("%s: %q and %q share a key: %v", c.attribute, c.a, c.b, same)
		}
		p, _ := set.Policy("p")
		unfolded := func(value string) string {
			key, _ := p.Unfolded().AppendKey(nil, &policy.Request{Attributes: map[string]string{c.attribute: value}})
			return string(key)
		}
		if unfolded(c.a) == unfolded(c.b) {
			t.Errorf("%s: %q and %q share a former key", c.attribute, c.a, c.b)
		}
	}
}

// Users can delete a declaration that states the default, and keep their counts.
func TestDeclaredAddressHasTheDefaultKey(t *testing.T) {
	const policies = "policies: {p: {key: [ip], limits: {requests: 1/s}}}"
	plain, declared := parseFlow(t, policies), parseFlow(t, "attributes: {ip: {ipv4: 32, ipv6: 64}}, "+policies)
	for _, address := range []string{"192.0.2.1", "2001:db8::1", "64:ff9b::c000:201", "[2001:db8::1]:80"} {
		if encodedKey(t, plain, "p", "ip", address) != encodedKey(t, declared, "p", "ip", address) {
			t.Errorf("%s changes its key", address)
		}
	}
	each := parseFlow(t, "attributes: {ip: {ipv6: 128}}, "+policies)
	if encodedKey(t, each, "p", "ip", "2001:db8::1") == encodedKey(t, each, "p", "ip", "2001:db8::2") {
		t.Error("ipv6: 128 does not count each address")
	}
}

func TestConditionsMeanWhatTheySay(t *testing.T) {
	login := map[string]string{"method": "POST", "route": "/v1/login", "host": "shop.example", "ip": "2001:db8::7"}
	for when, want := range map[string]bool{
		"{method: post}": true, "{route: v1/login}": true, "{route: POST /v1/login}": true, "{route: GET /v1/login}": false,
		"{route: /v1//login}": true, "{host: 'https://shop.example/'}": true, "{ip: '2001:db8::/32'}": true,
		"{ip: '2001:DB8:0::7'}": true, "{ip: '2001:db8::8'}": false,
	} {
		set := parseFlow(t, "policies: {p: {when: "+when+", key: [], limits: {requests: 1/s}}}")
		if matched, _ := set.Match(&policy.Request{Attributes: login}, nil); (len(matched) == 1) != want {
			t.Errorf("%s matches: %v", when, !want)
		}
	}
}

func TestEncodedSlashHasBothReadings(t *testing.T) {
	set := parseFlow(t, `exempt: [{route: "/static/*"}], policies: {p: {when: {route: "/v1/*"}, key: [], limits: {requests: 1/s}}}`)
	for _, route := range []string{"/v1%2Flogin", "/static/..%2Fv1/login"} {
		req := &policy.Request{Attributes: map[string]string{"route": route}}
		if matched, _ := set.Match(req, nil); len(matched) != 1 || set.Exempt(req) {
			t.Errorf("%s escapes the limit", route)
		}
	}
	if !set.Exempt(&policy.Request{Attributes: map[string]string{"route": "/static/a%2Fb"}}) {
		t.Error("a path whose readings are both exempt is limited")
	}
}

func TestListInheritsFromNamesake(t *testing.T) {
	set := parseFlow(t, `units: [tokens], policies: {p: {key: [user],
  limits: [{name: budget, unit: tokens, quota: 3/month, zone: Asia/Tokyo, starts: 5, notify: [80%], overage: 10%}, {name: pace, rate: 1/s}],
  tiers: {pro: {limits: [{name: budget, quota: 30/month}]}}}}`)
	p, _ := set.Policy("p")
	limits := p.Tiers["pro"].Limits
	if l := limits[0]; len(limits) != 1 || l.Unit != "tokens" || l.Zone != "Asia/Tokyo" || l.Starts != 5 || len(l.Notify) != 1 || l.Overage() != 3 {
		t.Errorf("the tier has %+v", limits)
	}
}

func TestStrictFailsClosed(t *testing.T) {
	for field, want := range map[string]policy.Unreachable{"": policy.UnreachableDeny, "on_unreachable: local": policy.UnreachableLocal} {
		p, _ := parseFlow(t, "policies: {p: {key: [], limits: {requests: 1/s}, consistency: strict, "+field+"}}").Policy("p")
		if got := p.Limits[0].OnUnreachable; got != want {
			t.Errorf("%q: the fallback is %v", field, got)
		}
	}
}

func TestFormerNames(t *testing.T) {
	before := parseFlow(t, "policies: {api: {key: [user], limits: [{rate: 1/s}, {quota: 5/day}, {name: month, quota: 9/month}]}}")
	after := parseFlow(t, `policies: {v2: {formerly: api, key: [user],
  limits: [{rate: 1/s}, {quota: 5/day}, {name: plan, formerly: month, quota: 9/month}]}}`)
	if encodedKey(t, before, "api", "user", "ann") != encodedKey(t, after, "v2", "user", "ann") {
		t.Error("a rename changes the key")
	}
	p, _ := after.Policy("api")
	for name, want := range map[string]string{"v2": "api", "v2-2": "api-2", "plan": "month"} {
		if got := p.StoredLimitName(name); got != want {
			t.Errorf("%s is stored as %s, want %s", name, got, want)
		}
	}
	settled, err := p.Settle(`{"keep_others":true,"limits":[{"name":"month","quota":"50/month"}]}`, `{"limits": {"v2-2": "7/day"}}`)
	if err != nil || !strings.Contains(settled.Text, `"month"`) || !strings.Contains(settled.Text, `"api-2"`) {
		t.Errorf("the override is stored as %s, %v", settled.Text, err)
	}
	for _, invalid := range []string{
		"a: {key: [], unlimited: true}, b: {formerly: a, key: [], unlimited: true}",
		"a: {formerly: c, key: [], unlimited: true}, b: {formerly: c, key: [], unlimited: true}",
		"a: {key: [], limits: [{name: x, rate: 1/s}, {name: y, formerly: x, rate: 9/h}]}",
	} {
		_, err := policy.Parse("f", []byte("{version: 1, policies: {"+invalid+"}}"))
		if err == nil || !strings.Contains(err.Error(), "another name") {
			t.Errorf("%s: got %v", invalid, err)
		}
	}
}
