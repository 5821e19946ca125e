package policy_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func withTier(t *testing.T, own, tier string) *policy.Set {
	t.Helper()
	text := "{version: 1, policies: {p: {key: [], limits: [" + own + "], tiers: {pro: {limits: [" + tier + "]}}}}}"
	set, err := policy.Parse("f", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func tierLimits(set *policy.Set) []policy.Limit {
	return set.Definition().Policies[0].Tiers["pro"].Limits
}

// TestListInheritsOnceFinalized compares each tier with one that is written out, where nothing is inherited.
func TestListInheritsOnceFinalized(t *testing.T) {
	const writes = "{name: a, rate: 2/h, when: {method: POST}}"
	for _, c := range []struct{ name, own, tier, want string }{
		{"when", writes, "{name: a, rate: 4/h}", "{name: a, rate: 4/h, when: {method: POST}}"},
		{"shadow", "{name: a, rate: 2/h, shadow: true}", "{name: a, rate: 4/h}", "{name: a, rate: 4/h, shadow: true}"},
		{
			"an overage that is rounded to 0", "{name: a, quota: 3/day, overage: 20%}", "{name: a, quota: 100/day}",
			"{name: a, quota: 100/day, overage: 20%}",
		},
		{
			"settings", "{name: a, rate: 2/s, burst: 9, consistency: direct, on_owner_loss: empty, durable: true}",
			"{name: a, rate: 4/s}", "{name: a, rate: 4/s, consistency: direct, on_owner_loss: empty, durable: true}",
		},
		{
			"a concurrency limit", "{name: a, in_flight: 2, when: {method: POST}}", "{name: a, in_flight: 4}",
			"{name: a, in_flight: 4, when: {method: POST}}",
		},
		{
			"unnamed limits", "{rate: 9/s}, {rate: 2/h, when: {method: POST}}", "{rate: 90/s}, {rate: 4/h}",
			"{rate: 90/s}, {rate: 4/h, when: {method: POST}}",
		},
		{"an unnamed limit for two", "{rate: 2/h, when: {method: POST}}, {rate: 9/s}", "{rate: 90/s}", "{rate: 90/s}"},
		{
			"cleared fields", "{name: a, quota: 10/day, overage: 20%, shadow: true, when: {method: POST}}",
			"{name: a, quota: 100/day, overage: 0%, shadow: false, when: {}}",
			"{name: a, quota: 100/day, overage: 0%, shadow: false, when: {}}",
		},
	} {
		const unrelated = "{name: other, rate: 1/s}"
		set := withTier(t, c.own, c.tier)
		if diff := cmp.Diff(tierLimits(withTier(t, unrelated, c.want)), tierLimits(set)); diff != "" {
			t.Errorf("%s: %s", c.name, diff)
		}
		former := set.Reading(false)
		if diff := cmp.Diff(tierLimits(withTier(t, unrelated, c.tier)), tierLimits(former)); diff != "" {
			t.Errorf("%s, before finalizing: %s", c.name, diff)
		}
		if former.Reading(true) != set || set.WordsAfter(policy.OldestLanguageLevel) != nil {
			t.Errorf("%s: the readings are not linked, or release 0.9 is taken not to read the file", c.name)
		}
	}
}

func TestListThatIsValidInOneReading(t *testing.T) {
	const own = "{name: a, rate: 2/h, when: {method: POST}}, {name: b, rate: 3/h}"
	// Without the condition, these two are duplicates.
	set := withTier(t, own, "{name: a, rate: 4/h}, {name: b, rate: 4/h}")
	if len(set.WordsAfter(policy.OldestLanguageLevel)) != 1 {
		t.Error("release 0.9 is taken to read a list that needs its inherited condition")
	}
	// With it, these are. A stored file must still load.
	set = withTier(t, own, "{name: a, rate: 4/h}, {name: b, rate: 4/h, when: {method: POST}}")
	if when := tierLimits(set)[0].When; when != nil {
		t.Errorf("the limit has the condition %v, want none", when)
	}
}
