package api

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/lending"
)

// TestLeaseEntryAfterSuspend: a lease is not spent after the machine has slept, even if its answer was on the way, or the wall clock was set back before.
func TestLeaseEntryAfterSuspend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, slept := range []time.Duration{0, time.Second} {
			h, limits := new(leaseEntry), []bucket.Limit{{Count: 100, Per: time.Second, Burst: 100}}
			h.nextRequest()
			h.handleGrant(&lending.Grant{Confirmed: true, Terms: &lending.Terms{ID: 1, Limits: limits, Decisions: make([]policy.Decision, 1)}}, 0)
			h.due = lease.Renewal
			number := lease.Number{Seq: h.nextRequest().GetPurse().GetNumber()}
			h.clock.advance(0, -time.Hour)
			h.clock.advance(0, slept)
			h.handleGrant(&lending.Grant{Confirmed: true, Lease: &lease.Answer{Number: number, Lease: lease.ID{Number: 1}, Tokens: 9, TTL: lease.TTL}}, 0)
			if ok, _ := h.decide(1, new(policy.Decision)); ok != (slept == 0) {
				t.Errorf("after a sleep of %v it decides: %v", slept, ok)
			}
		}
	})
}

func TestMalformedLeases(t *testing.T) {
	for _, p := range []*drosselv1.LeaseRequest_Purse{{Left: -1}, {Left: math.MaxInt64}, {Spent: -1}, {TokensPerSecond: math.NaN()}, {ChecksPerSecond: -1}} {
		if _, err := leaseRequestFromProto(&drosselv1.LeaseRequest{Purse: p}); !errors.Is(err, policy.ErrInvalid) {
			t.Errorf("%v: %v", p, err)
		}
	}
	for _, in := range []*drosselv1.LeaseRequest{
		{Turn: &drosselv1.LeaseRequest_Turn{TokensPerSecond: math.NaN()}},
		{Turn: &drosselv1.LeaseRequest_Turn{ChecksPerSecond: -1}},
		{Turn: &drosselv1.LeaseRequest_Turn{}, Purse: &drosselv1.LeaseRequest_Purse{}},
		{Turn: &drosselv1.LeaseRequest_Turn{Check: 1}}, // of a batch with one check
	} {
		s := server{lender: struct{ lending.Lender }{}} // which must not be asked
		if _, err := s.serveLeases(t.Context(), []*drosselv1.LeaseRequest{in}, make([]*drosselv1.Result, 1)); !errors.Is(err, policy.ErrInvalid) {
			t.Errorf("%v: %v", in, err)
		}
	}
	r, err := leaseRequestFromProto(&drosselv1.LeaseRequest{Purse: &drosselv1.LeaseRequest_Purse{TokensPerSecond: math.Inf(1)}})
	if err != nil || r.Lease.Demand.Tokens != maxDemand {
		t.Errorf("an endless demand: %+v, %v", r.Lease, err)
	}
	if termsFromProto(&drosselv1.LeaseGrant_Terms{Id: 1, Limits: []*drosselv1.LeaseGrant_Limit{{Count: 1, Burst: 1}}}) != nil {
		t.Error("a rate without a period is accepted")
	}
}
