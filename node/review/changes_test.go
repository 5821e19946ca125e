package review_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
)

func setOf(t *testing.T, text string) *policy.Set {
	t.Helper()
	set, err := policy.Parse("f", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestChanges(t *testing.T) {
	const file = `version: 1
attributes: {ip: {ipv6: 64}}
policies:
  api:
    key: [tenant]
    limits: [{quota: 100/month}]
    tiers: {pro: {limits: {api: 900/month}}}
  chat: {key: [user], limits: {tokens: 9/min, requests: 1/s}}
  login: {key: [ip], limits: [{rate: 1/s}, {rate: 9/min}], block_for: 1h}
  spend: {key: [org], consistency: strict, limits: [{name: day, quota: 5/day}]}
  wallet: {key: [team], limits: [{credits: 5}]}
api_keys: {required: true}
`
	for _, c := range []struct{ from, to, want string }{
		{"100/month", "5/day", ""},
		{"{quota: 100", "{name: api, quota: 100", ""},
		{"{rate: 1/s}, {rate: 9/min}", "{rate: 60/min}, {rate: 500/h}", "write name: login-2 on the rate of line 9"},
		{"{ipv6: 64}", "{ipv4: 32}", ""},
		{"credits: 5", "credits: 6", ""},
		{"{pro:", "{gold: {unlimited: true}, pro:", ""},
		{"{credits", "{rate: 1/s}, {credits", `f:11:34: policy "wallet": unnamed limits are named by position, so this rate ` +
			`takes the name and the balances of the credit limit "wallet": ` +
			"write name: wallet on the credit limit of line 11 and a name on each other limit"},
		{"{rate: 1/s}, {rate: 9/min}", "{rate: 8/min}, {rate: 2/s}", "name: login-2 on the rate of line 9, name: login on"},
		{"{rate: 1/s}, ", "", "write name: login-2 on the rate"},
		{"{pro:", "{gold: {limits: [{rate: 1/s}, {quota: 5/month}]}, pro:", "write name: api on it"},
		{"[{credits: 5}]", "{requests: {credits: 5}}", "write formerly: wallet"},
		{"credits: 5", "credits: 2", "every existing balance loses 3"},
		{"credits: 5", "quota: 5/day", "becomes a quota"},
		{"name: day,", "name: day, unit: tokens,", "would be read as tokens"},
		{"tokens: 9/min, ", "", "add units: [tokens]"},
		{"ipv6: 64", "ipv6: 56", "overrides and bans"},
		{", block_for: 1h", "", "bans no longer apply"},
		{"key: [user],", "key: [user], shadow: true,", "no longer enforced"},
		{"key: [user],", "key: [user], consistency: strict,", "becomes strict"},
		{"consistency: strict,", "", "no longer strict"},
		{"strict,", "strict, strict: {shards: 2},", "shards"},
		{"api_keys: {required: true}", "", "no longer verified"},
		{"required: true", "", "no longer required"},
	} {
		losses := review.Changes("f", setOf(t, file), setOf(t, strings.Replace(file, c.from, c.to, 1)))
		if got := fmt.Sprint(losses); !strings.Contains(got, c.want) || (c.want == "" && losses != nil) {
			t.Errorf("%q to %q: got %s, want %q", c.from, c.to, got, c.want)
		}
	}
	if got := review.Changes("f", setOf(t, file), nil); len(got) != 6 {
		t.Errorf("without policies: %v", got)
	}
}

func TestGuarded(t *testing.T) {
	const file = `version: 1
api_keys: {required: true}
policies:
  api: {key: [tenant], usage: true, limits: [{name: pace, rate: 9/s}, {name: plan, quota: 100/month}]}
  login: {key: [ip], limits: [{name: tries, rate: 5/h}]}
  wallet: {key: [tenant], limits: [{name: pace, rate: 9/s}, {name: balance, credits: 0}]}
  list: {key: [tenant], limits: [{quota: 5/day}, {quota: 50/month}]}
`
	const plan, balance = ", {name: plan, quota: 100/month}]}", ", {name: balance, credits: 0}]}"
	for _, c := range []struct{ from, to, written, unwritten string }{ // the entries of discard, and "-" for none
		{plan, "]}", "", "api/plan"},
		{plan, "]}\n  new: {key: [tenant], limits: [{rate: 1/s}]}", "", "api/plan"},
		{plan, "]}\n  new: {key: [tenant], limits: [{quota: 1/day}]}", "api/plan", "api/plan"},
		{balance, "]}", "wallet/balance", "wallet/balance"},
		{"name: tries", "name: attempts", "login/tries", "login/tries"},
		{"{quota: 5/day}, ", "", "list/list-2 list/list", "list/list-2 list/list"},
		{"5/day", "9/week", "", ""},
		{"api_keys: {required: true}", "", "", "api_keys"},
		{"api_keys: {required: true}", "discard: [api_keys]", "", ""},
		{" usage: true,", "", "", "api"},
		{"  api: {", "  public: {formerly: api, ", "-", "-"},
		{"policies:\n  api: {", "discard: [api]\npolicies:\n  public: {", "-", "-"},
		{"api: {key: [tenant], usage: true", "public: {formerly: api, key: [tenant], usage: {name: api}", "", ""},
		{"api: {key: [tenant], usage: true", "public: {formerly: api, key: [tenant], usage: {name: public}", "", ""},
		{"  login: {", "  login: {usage: true, ", "", ""},
	} {
		for isWritten, want := range map[bool]string{true: c.written, false: c.unwritten} {
			var got []string
			for _, l := range review.Guarded("f", setOf(t, file), setOf(t, strings.Replace(file, c.from, c.to, 1)), isWritten) {
				got = append(got, cmp.Or(l.Discard(), "-"))
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%q to %q, written %v: got %q, want %q", c.from, c.to, isWritten, got, want)
			}
		}
	}
}

// TestAmbiguities also checks that each of the suggested spellings ends the warning.
func TestAmbiguities(t *testing.T) {
	type spellings struct {
		policy, unclear, want string
		clear                 []string
	}
	all := []spellings{
		{"limits: {tokens: %s}, tiers: {pro: {limits: {tokens: {burst: 20}}}}", "10/day", "{quota: 10/day}",
			[]string{"{rate: 10/day}", "10/24h"}},
		{"limits: {tokens: 1/s}, tiers: {pro: {limits: [{%s, rate: 2/s}]}}", "name: tokens, unit: requests", "shares the name",
			[]string{"name: tokens", "name: other"}},
		{"limits: [{quota: 1/day}], tiers: {pro: {limits: [{%s rate: 2/s}]}}", "", "shares the name",
			[]string{"name: a,", "name: other,"}},
		{"%s replaces: [billed], limits: [{rate: 1/s}]", "", "not billed", []string{"usage: true,", "usage: false,", "shadow: true,"}},
		{"%s replaces: [billed], usage: true, on_missing: skip, limits: [{rate: 1/s}]", "", `without "user"`,
			[]string{"when: {user: present},"}},
	}
	for field, neutral := range map[string]string{
		"overage: 20%": "overage: 0%", "when: {model: x}": "when: {}", "shadow: true": "shadow: false",
	} {
		text := "limits: [{quota: 100/month, " + field + "}, {rate: 1/s}], tiers: {pro: {limits: [{quota: 200/month, %s}]}}"
		all = append(all, spellings{text, "", "write " + neutral, []string{field, neutral}})
	}
	for _, c := range all {
		t.Run(c.want, func(t *testing.T) {
			find := func(spelling string) []policy.Problem {
				text := "version: 1\npolicies:\n  billed: {key: [user], usage: true, limits: [{rate: 1/s}]}\n" +
					"  a: {key: [user], " + strings.Replace(c.policy, "%s", spelling, 1) + "}"
				return review.Ambiguities("f", []byte(text), setOf(t, text))
			}
			if got := find(c.unclear); len(got) != 1 || got[0].Line != 4 || !strings.Contains(got[0].Text, c.want) {
				t.Errorf("got %v", got)
			}
			for _, spelling := range c.clear {
				if got := find(spelling); got != nil {
					t.Errorf("with %s: %v", spelling, got)
				}
			}
		})
	}
}

func TestAmbiguitiesAreNoWarnings(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{`
api_keys: {}
policies:
  a: {when: {tenant: present, end_user: present}, key: [tenant, end_user], limits: {requests: 5/s}}
  b: {when: {end_user: present}, key: [end_user], limits: {requests: 5/s}}`,
			`f:5:34: policy "b": callers choose end_user, so one tenant can use up the limits of another's users: ` +
				"write key: [tenant, end_user]"},
		{`
api_keys: {}
policies: {a: {when: {end_user: present}, key: [tenant, end_user], limits: {requests: 5/s}}}`,
			`f:3:16: policy "a": a call that names an end user is rejected if its API key has no tenant: ` +
				`add "tenant: present" to "when" to skip such keys, or write on_missing: deny`},
		{`
prices: {default: {input_tokens: 3, total_tokens: 3}}
policies: {a: {key: [x], limits: {price: 5/month}}}`,
			"f:2:1: prices: total_tokens includes the input and the output, so tokens that have both prices are " +
				"billed twice: remove the price of total_tokens"},
		{`
prices: {default: {input_tokens: 3, output_tokens: 15}}
policies: {a: {key: [x], limits: {price: 5/24h}}}`,
			`f:3:35: policy "a": 5/24h is a token bucket, which can admit twice that amount in one period: ` +
				"write {quota: 5/day} for a calendar budget, or {rate: 5/24h} to keep the bucket"},
		{`
api_keys: {}
exempt: [{end_user: staff}]
policies: {a: {key: [tenant], limits: {requests: 5/s}}}`,
			"f:3:10: exempt 1: callers choose end_user, so they can exempt themselves: use user or tenant"},
	} {
		text := []byte("version: 1" + c.text)
		set := setOf(t, string(text))
		if got := review.Ambiguities("f", text, set); len(got) != 1 || got[0].String() != c.want {
			t.Errorf("got %v, want %s", got, c.want)
		}
		if got := review.Warnings("f", text, set); got != nil {
			t.Errorf("got the warnings %v", got)
		}
	}
}
