package model

import (
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// compareError reports whether the product and the model both accept an operation.
func (r *runner) compareError(err error, want Answer) bool {
	r.compared++
	switch {
	case want.Invalid && !errors.Is(err, policy.ErrInvalid):
		r.fail(fmt.Errorf("got the error %v, want an invalid request", err))
	case !want.Invalid && err != nil:
		r.fail(fmt.Errorf("got the error %q, want %+v", err, want))
	}
	return err == nil && !want.Invalid
}

// compare requires the product's answer to equal the model's.
func (r *runner) compare(got policy.Decision, err error, want Answer) {
	if !r.compareError(err, want) {
		return
	}
	if field := r.difference(got, want); field != "" {
		r.fail(fmt.Errorf("%s differs: got %s, want %+v", field, describe(got), want))
	}
	if !want.Allowed {
		r.denied, r.deniedAt = true, r.model.now
	}
}

// difference returns the first field in which the answers differ. The product describes one limit:
// one that denies, or else the one that admits the fewest further requests of the same cost.
func (r *runner) difference(got policy.Decision, want Answer) string {
	if r.seq.Queues && want.RetryAfter > 0 { // a queue asks for at least this long
		want.LatestRetry = max(want.LatestRetry, time.Millisecond)
	}
	switch {
	case got.Degraded:
		return "Degraded"
	case got.Allowed != want.Allowed:
		return "Allowed"
	case got.ShadowDenied != want.WouldDeny:
		return "ShadowDenied"
	case want.WouldDeny: // later answers show what the limits have counted
		return ""
	case len(want.Limits) == 0 || r.hasLeases(): // see followLeases
		return ""
	case got.Refusal == policy.Reserved:
		return r.reservedDifference(got, want)
	case slices.ContainsFunc(want.Limits, r.model.fitsUnspent) && !got.Never && (want.Never || got.RetryAfter < want.RetryAfter):
		return "" // the longest wait was that of a reserved budget, so another key is reported
	case got.Never != want.Never:
		return "Never"
	case got.RetryAfter < want.RetryAfter || got.RetryAfter > want.LatestRetry+r.commitDelay(want.Limits...):
		return "RetryAfter"
	case got.Refusal == policy.Banned || slices.Contains(want.Banned, got.Policy):
		return banDifference(got, want)
	case got.Refusal == policy.Paused || slices.Contains(want.HeldBack, got.Policy):
		return pauseDifference(got, want)
	}
	i := slices.IndexFunc(want.Limits, func(d demand) bool { return d.id.policy == got.Policy && d.id.name == got.LimitName })
	if i < 0 {
		return "LimitName"
	}
	d := want.Limits[i]
	isTighter := func(other demand) bool { return other.remaining(other.least)*d.cost < got.Remaining*other.cost }
	mayBeCached := r.product.strict != nil && !got.Allowed && r.model.now.Sub(r.deniedAt) < time.Second
	switch {
	case (got.Refusal == policy.OutOfCredits) != (d.denies && d.limit.Prepaid):
		return "Refusal"
	case got.Limit != d.limit.capacity():
		return "Limit"
	case got.Remaining > d.remaining(d.least) || got.Remaining < d.remaining(d.most) && !mayBeCached:
		return "Remaining"
	case got.ResetAfter < d.timeUntil(d.least, 0) || got.ResetAfter > d.timeUntil(d.most, 0)+r.commitDelay(d):
		return "ResetAfter"
	case !want.Allowed && !d.denies,
		want.Allowed && !want.Repeated && d.cost > 0 && slices.ContainsFunc(want.Limits, isTighter):
		return "LimitName"
	}
	return ""
}

// reservedDifference is difference for a request that the product finds blocked by open reservations alone.
func (r *runner) reservedDifference(got policy.Decision, want Answer) string {
	isCause := func(d demand) bool { return d.id.policy == got.Policy && r.model.fitsUnspent(d) }
	switch {
	case !slices.ContainsFunc(want.Limits, isCause):
		return "Refusal"
	case got.Never || got.RetryAfter <= 0 || got.RetryAfter > reservedRetry:
		return "RetryAfter"
	}
	return ""
}

// remaining returns how much more a limit admits at one bound of its usage.
func (d demand) remaining(bound *big.Rat) int64 { return max(d.limit.capacity()-ceil(bound), 0) }

func (d demand) String() string {
	return fmt.Sprintf("{%s/%s Cost:%d Denies:%t Limit:%d Remaining:%d..%d ResetAfter:%v..%v}",
		d.id.policy, d.id.name, d.cost, d.denies, d.limit.capacity(), d.remaining(d.most), d.remaining(d.least),
		d.timeUntil(d.least, 0), d.timeUntil(d.most, 0))
}

func describe(d policy.Decision) string {
	return fmt.Sprintf("{Allowed:%t Never:%t RetryAfter:%v Policy:%s Name:%s Limit:%d Remaining:%d ResetAfter:%v By:%v}",
		d.Allowed, d.Never, d.RetryAfter, d.Policy, d.LimitName, d.Limit, d.Remaining, d.ResetAfter, d.DecidedBy)
}
