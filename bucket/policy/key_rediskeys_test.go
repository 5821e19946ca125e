package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestRedisKeys(t *testing.T) {
	set, err := Parse("f", []byte(`
version: 1
policies:
  api: {key: [user|ip], redis_keys: ["rl:<user>", "rack::attack:*:ip:<ip>"], unlimited: true}
  login: {key: [user], redis_keys: "rl:login:<tier>:<user>", when: {route: /login}, unlimited: true}
  spring:
    key: []
    redis_keys: request_rate_limiter.{*}.tokens
    unlimited: true
`))
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{
		"rl:ann": "api map[user:ann]", "rl:login:pro:a:b": "login map[tier:pro user:a:b]", "rack::attack:29:ip:::1": "api map[ip:::1]",
		"request_rate_limiter.{a}.tokens": "spring map[]", "rl:": "", "other": "",
	} {
		if req, named := set.RequestOfRedisKey(key); named != (want != "") || named && fmt.Sprint(req.Policy, " ", req.Attributes) != want {
			t.Errorf("%s: %+v, want %q", key, req, want)
		}
	}
	if found, _ := set.Match(&Request{Attributes: map[string]string{"route": "/login"}}, nil); len(found) != 1 || found[0].Name != "login" {
		t.Errorf("%d policies are for a request that names none, want the one with a when", len(found))
	}
}

func TestInvalidRedisKeys(t *testing.T) {
	for text, want := range map[string]string{
		`"rl:*"`: "add <user> to the pattern", `"rl:{user}"`: "add <user>", `"rl:<user"`: "between < and >", `"*<user>"`: "no text between",
		`"<user>:<user>"`: "twice", `""`: "0 bytes", `[]`: "a pattern in quotes", `{a: b}`: "a pattern in quotes",
		`"rl:<user>"}, a: {key: [], unlimited: true, redis_keys: "rl:*"`: `policy "a" matches the same keys`,
		`"rl:<user>", with: [a]}, a: {key: [tenant], unlimited: true`:    "add <tenant>",
	} {
		_, err := Parse("f", []byte("version: 1\npolicies: {p: {key: [user], unlimited: true, redis_keys: "+text+"}}"))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "f:2:58") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func matchesAsRegexp(t rapid.TB, text, key string) {
	p, wrong := parseRedisPattern(text)
	if wrong != "" {
		return
	}
	values, ok := p.match(key, nil)
	if strings.ContainsFunc(text+key, func(r rune) bool { return r > '~' }) { // a regexp knows no bytes
		return
	}
	for i := range p.literals {
		p.literals[i] = regexp.QuoteMeta(p.literals[i])
	}
	want := regexp.MustCompile("(?s)^" + strings.Join(p.literals, "(.+?)") + "$").FindStringSubmatch(key)
	if ok != (want != nil) || ok && !slices.Equal(values, want[1:]) {
		t.Fatalf("%q in %q: %q, %v, want %q", text, key, values, ok, want)
	}
}

func TestRedisPatternAsRegexp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		matchesAsRegexp(t, rapid.StringMatching(`a?(\*[a:]{1,2}){0,3}\*?`).Draw(t, "pattern"), rapid.StringMatching(`[a:]{0,12}`).Draw(t, "key"))
	})
}

func FuzzRedisPattern(f *testing.F) {
	f.Add("rl:*:<user>", "rl:a:b:c")
	f.Fuzz(func(t *testing.T, text, key string) { matchesAsRegexp(t, text, key) })
}
