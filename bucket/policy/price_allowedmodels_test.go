package policy

import (
	"strings"
	"testing"
)

func parseAllowedModels(fields string) (*Set, error) {
	return Parse("f", []byte("{version: 1, policies: {}, llm_proxy: {allowed_models: {"+fields+"}}}"))
}

func TestAllowedModelsPrecedence(t *testing.T) {
	hash := HashKey("secret")
	set, err := parseAllowedModels("default: [other], tiers: {paid: [tier], none: []}, tenants: {7: [tenant]}, " +
		"users: {ann: [user]}, keys: {" + hash.String() + ": [key]}")
	if err != nil {
		t.Fatal(err)
	}
	if tiers := strings.Join(set.TierLabels(), ","); tiers != "none,paid" {
		t.Errorf("the known tiers are %q, want those of the lists", tiers)
	}
	for want, owner := range map[string]APIKey{
		"key":    {Hash: hash, User: "ann", Tenant: "7", Tier: "paid"},
		"user":   {User: "ann", Tenant: "7", Tier: "paid"},
		"tenant": {User: "bob", Tenant: "7", Tier: "paid"},
		"tier":   {Tenant: "8", Tier: "paid"},
		"other":  {Tier: "piad"},
		"":       {Tier: "none"},
	} {
		if got := strings.Join(set.AllowedModels().For(&owner), ","); got != want {
			t.Errorf("%+v may use %q, want %q", owner, got, want)
		}
	}
}

func TestAllowedModelsErrors(t *testing.T) {
	for fields, want := range map[string]string{
		"tiers: {free: [a]}":                   `"default" is missing`,
		"default: a":                           "want a list of models",
		`default: [""]`:                        "an empty text",
		"default: [], tier: {}":                `did you mean "tiers"`,
		"default: [], tiers: {a: [], a: [b]}":  "appears twice",
		"default: [], keys: {drk_SECRET: [a]}": "want the SHA-256",
	} {
		_, err := parseAllowedModels(fields)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: %v, want %s", fields, err, want)
		}
	}
}
