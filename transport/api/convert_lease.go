package api

import (
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/lending"
)

// maxDemand caps the demand per second that a node accepts from a client. With a larger value,
// small demands would be lost to rounding in the sum of all demands.
const maxDemand = 1e12

func cappedDemand(tokens, checks float64) lease.Demand {
	return lease.Demand{Tokens: min(tokens, maxDemand), Checks: min(checks, maxDemand)}
}

func leaseOpToProto(r lease.Request) *drosselv1.LeaseRequest_Purse {
	return &drosselv1.LeaseRequest_Purse{
		Number: r.Number.Seq, Epoch: r.Lease.Epoch, Lease: r.Lease.Number, Spent: r.Spent, Left: r.Left, Close: r.Close,
		TokensPerSecond: r.Demand.Tokens, ChecksPerSecond: r.Demand.Checks,
	}
}

func decidedToProto(d lending.Decided) *drosselv1.LeaseRequest_Decided {
	return &drosselv1.LeaseRequest_Decided{
		Allowed: d.Allowed, Denied: d.Denied, Tokens: d.Tokens, Which: uint32(d.Which), Cost: d.Cost,
		Remaining: d.Last.Remaining, RetryAfter: int64(d.Last.RetryAfter),
		ResetAfter: int64(d.Last.ResetAfter),
	}
}

func isTokenCount(n int64) bool { return 0 <= n && n <= bucket.MaxTokens }

// leaseRequestFromProto converts and validates a client's lease request. The error wraps
// policy.ErrInvalid.
func leaseRequestFromProto(in *drosselv1.LeaseRequest) (r lending.Request, err error) {
	if r.Check, err = requestFromProto(in.GetCheck()); err != nil {
		return r, err
	}
	p, d := in.GetPurse(), in.GetDecided()
	if !isTokenCount(p.GetLeft()) || !isTokenCount(d.GetTokens()) ||
		!isTokenCount(d.GetCost()) || !isTokenCount(d.GetRemaining()) {
		return r, fmt.Errorf("%w: token counts must be between 0 and %d", policy.ErrInvalid, int64(bucket.MaxTokens))
	}
	if min(p.GetSpent(), d.GetRetryAfter(), d.GetResetAfter()) < 0 ||
		!(p.GetTokensPerSecond() >= 0 && p.GetChecksPerSecond() >= 0) {
		return r, fmt.Errorf("%w: spent, durations and demands must not be negative", policy.ErrInvalid)
	}
	r.Holder, r.Terms = in.GetHolder(), in.GetTerms()
	r.Decided = lending.Decided{
		Allowed: d.GetAllowed(), Denied: d.GetDenied(), Tokens: d.GetTokens(),
		Which: int(d.GetWhich()), Cost: d.GetCost(),
		Last: bucket.Decision{
			Remaining:  d.GetRemaining(),
			RetryAfter: time.Duration(d.GetRetryAfter()),
			ResetAfter: time.Duration(d.GetResetAfter()),
		},
	}
	if t := in.GetTurn(); t != nil {
		if p != nil || !(t.GetTokensPerSecond() >= 0 && t.GetChecksPerSecond() >= 0) {
			return r, fmt.Errorf("%w: turn excludes purse, and its demands must not be negative", policy.ErrInvalid)
		}
		r.Turn = &lending.Turn{Demand: cappedDemand(t.GetTokensPerSecond(), t.GetChecksPerSecond()), Home: t.GetHome()}
	}
	if p != nil {
		r.Lease = &lease.Request{
			Number: lease.Number{Seq: p.GetNumber()}, Lease: lease.ID{Epoch: p.GetEpoch(), Number: p.GetLease()},
			Spent: p.GetSpent(), Left: p.GetLeft(), Close: p.GetClose(),
			Demand: cappedDemand(p.GetTokensPerSecond(), p.GetChecksPerSecond()),
		}
	}
	return r, nil
}

func grantToProto(g *lending.Grant) *drosselv1.LeaseGrant {
	out := &drosselv1.LeaseGrant{Confirmed: g.Confirmed, Owner: door.Text(g.Owner), Denial: g.Denial.String()}
	if t := g.Terms; t != nil {
		out.Terms = &drosselv1.LeaseGrant_Terms{Id: t.ID, Capacity: t.Capacity, Pace: int64(t.Pace)}
		for i, l := range t.Limits {
			out.Terms.Limits = append(out.Terms.Limits, &drosselv1.LeaseGrant_Limit{
				Window: l.Algorithm != bucket.TokenBucket, Count: l.Count, Per: int64(l.Per), Burst: l.Burst,
				Decision: decisionToProto(t.Decisions[i]),
			})
		}
	}
	if t := g.Turn; t != nil {
		out.Turn = &drosselv1.LeaseGrant_NextTurn{
			DenyFor: int64(t.Deny.For), DenyCost: t.Deny.Cost, Away: int64(t.Away),
		}
	}
	if a := g.Lease; a != nil {
		out.Answer = &drosselv1.LeaseGrant_Answer{
			Number: a.Number.Seq, Epoch: a.Lease.Epoch, Lease: a.Lease.Number,
			Tokens: a.Tokens, Life: int64(a.TTL), Next: int64(a.Next),
			DenyFor: int64(a.Deny.For), DenyCost: a.Deny.Cost, Recall: a.Recall,
			Which: uint32(a.Level.Which), Remaining: a.Level.Remaining, ResetAfter: int64(a.Level.ResetAfter),
		}
	}
	return out
}

// grantFromProto converts a node's grant. A grant with invalid token counts becomes the zero Grant,
// which is a refusal.
func grantFromProto(in *drosselv1.LeaseGrant) lending.Grant {
	g := lending.Grant{Confirmed: in.GetConfirmed(), Owner: in.GetOwner(), Terms: termsFromProto(in.GetTerms())}
	_ = g.Denial.UnmarshalText([]byte(in.GetDenial())) // the grant is valid without a denial ID
	if t := in.GetTurn(); t != nil {                   // the decision itself is in the batch's results
		g.Turn = &lending.NextTurn{
			Deny: lease.Deny{For: time.Duration(t.GetDenyFor()), Cost: t.GetDenyCost()},
			Away: time.Duration(t.GetAway()),
		}
	}
	if a := in.GetAnswer(); a != nil {
		if !isTokenCount(a.GetTokens()) || !isTokenCount(a.GetRemaining()) {
			return lending.Grant{}
		}
		g.Lease = &lease.Answer{
			Number: lease.Number{Seq: a.GetNumber()},
			Lease:  lease.ID{Epoch: a.GetEpoch(), Number: a.GetLease()},
			Tokens: a.GetTokens(),
			TTL:    min(time.Duration(a.GetLife()), lease.TTL),
			Next:   time.Duration(a.GetNext()),
			Recall: a.GetRecall(),
			Deny:   lease.Deny{For: time.Duration(a.GetDenyFor()), Cost: a.GetDenyCost()},
			Level: lease.Level{
				Which: uint8(a.GetWhich()), Remaining: a.GetRemaining(), ResetAfter: time.Duration(a.GetResetAfter()),
			},
		}
	}
	return g
}

// termsFromProto converts lease terms. It returns nil if they are absent or invalid.
func termsFromProto(in *drosselv1.LeaseGrant_Terms) *lending.Terms {
	if in.GetId() == 0 || len(in.GetLimits()) == 0 {
		return nil
	}
	t := &lending.Terms{
		ID:    in.GetId(),
		Terms: lease.Terms{Capacity: in.GetCapacity(), Pace: time.Duration(in.GetPace())},
	}
	for _, l := range in.GetLimits() {
		d, err := decisionFromProto(l.GetDecision())
		limit := bucket.Limit{Count: l.GetCount(), Per: time.Duration(l.GetPer()), Burst: l.GetBurst()}
		if l.GetWindow() { // the owner reports when a window ends, so the client treats all kinds alike
			limit = bucket.Limit{Algorithm: bucket.FixedWindow, Count: l.GetBurst(), Per: d.Window, Burst: l.GetBurst()}
		}
		if err != nil || limit.Validate() != nil {
			return nil
		}
		t.Limits, t.Decisions = append(t.Limits, limit), append(t.Decisions, d)
	}
	return t
}
