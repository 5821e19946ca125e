package policy_test

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestShadowModeLiftsNoEnforcedLimit(t *testing.T) {
	for fields, want := range map[string]string{
		"limits: [{rate: 1/s}]": "enforced dry",
		"unlimited: true":       "enforced dry",
		"limits: [{rate: 1/s}, {rate: 2/s, shadow: true}]": "enforced dry",
		"shadow: true, limits: [{rate: 1/s}]":              "dry",
		"shadow: true, unlimited: true":                    "dry",
		"limits: [{in_flight: 1, shadow: true}]":           "dry",

		"shadow: true, limits: [{rate: 1/s}], tiers: {pro: {unlimited: true}}":       "dry",
		"limits: [{rate: 1/s}], tiers: {pro: {limits: [{rate: 2/s, shadow: true}]}}": "dry",
		"limits: [{rate: 1/s, when: {tier: free}}, {rate: 2/s, shadow: true}]":       "dry",
	} {
		set, err := policy.Parse("f", []byte(`version: 1
policies:
  enforced: {key: [], limits: [{rate: 1/s}]}
  dry: {key: [], shadow: true, limits: [{rate: 1/s}]}
  new: {key: [], replaces: [enforced, dry], `+fields+`}`))
		if err != nil {
			t.Fatal(err)
		}
		p, _ := set.Policy("new")
		got := p.Replaced(&policy.Request{Attributes: map[string]string{"tier": "pro"}})
		if strings.Join(got, " ") != want {
			t.Errorf("%s: replaces %q, want %s", fields, got, want)
		}
	}
}
