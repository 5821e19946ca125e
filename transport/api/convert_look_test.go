package api

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestLimitsRoundTrip(t *testing.T) {
	full := &[]policy.LimitUsage{{
		Policy: "chat", Name: "prepaid", Unit: "price", Limit: "10", MaxOverage: "1", Used: "10.5", Overage: "0.5",
		Reserved: "0.000000001", Remaining: "0", Renews: time.Unix(1e9, 0).UTC(),
		Credits: &policy.Balance{Balance: "-0.5", Granted: "10", Used: "10.5"},
	}}
	for _, want := range []*[]policy.LimitUsage{nil, {}, full} {
		d, err := decisionFromProto(decisionToProto(policy.Decision{Limits: want}))
		if diff := cmp.Diff(want, d.Limits); diff != "" || err != nil {
			t.Errorf("the error is %v, and the limits differ:\n%s", err, diff)
		}
	}
	(*full)[0].Used = "many"
	if _, err := decisionFromProto(decisionToProto(policy.Decision{Limits: full})); !errors.Is(err, errMalformed) {
		t.Errorf("an invalid amount gives the error %v", err)
	}
}
