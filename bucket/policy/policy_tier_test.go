package policy_test

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestMisspeltTier(t *testing.T) {
	const policies = `
policies:
  api: {key: [user], limits: [{rate: 1/s}], tiers: {free: {limits: [{rate: 2/s}]}, Gold: {unlimited: true}}}
  web: {key: [user], limits: [{rate: 1/s}], tiers: {FREE: {limits: [{rate: 2/s}]}}}
  all: {key: [], limits: [{rate: 1/s}]}
`
	set, err := policy.Parse("limits.yaml", []byte("version: 1"+policies))
	if err != nil {
		t.Fatal(err)
	}
	for tier, want := range map[string]string{
		"": "", "free": "", "FREE": "", "Gold": "", "silver": "", "fre": "", strings.Repeat(" ", 300) + "free": "",
		"Free": "free", " free ": "free", "gold": "Gold", "GOLD": "Gold",
	} {
		if got := set.MisspeltTier(&policy.Request{Attributes: map[string]string{"tier": tier}}); got != want {
			t.Errorf("%q: %q is meant, want %q", tier, got, want)
		}
	}
	secret, err := policy.Parse("limits.yaml", []byte("version: 1\nattributes: {tier: {hash: true}}"+policies))
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]*policy.Set{"secrets": secret, "nil": nil, "empty": new(policy.Set)} {
		if got := s.MisspeltTier(&policy.Request{Attributes: map[string]string{"tier": "Free"}}); got != "" || s.HasTiers() {
			t.Errorf("%s: %q is meant", name, got)
		}
	}
}
