package main

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestCountPolicies(t *testing.T) {
	set, err := policy.Parse("f", []byte(`version: 1
policies:
  a: {key: [u], limits: [{rate: 1/s}, {rate: 2/h}], tiers: {x: {limits: [{rate: 3/s}]}, y: {unlimited: true}}}
  b: {key: [u], unlimited: true, overrides: {x: {limits: [{rate: 3/s}, {rate: 9/h}]}}}
`))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := countPolicies(set).String(), "2 policies, 5 limits, 2 tiers, 1 override"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got, want := countPolicies(nil).String(), "0 policies, 0 limits, 0 tiers, 0 overrides"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
