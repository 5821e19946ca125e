package replay

import (
	"maps"
	"math"
	"math/big"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// A Variant is one of the policy sets that a Study compares.
type Variant struct {
	// Name is the label in the report, such as "twice the rate".
	Name string
	// Set holds the policies, and Policy names the one to apply. If Policy is empty, all matching
	// policies apply.
	Set    *policy.Set
	Policy string
}

// Scaled returns the policies with every rate, burst and quota multiplied by a positive factor.
// Rates of token buckets and pacers are scaled exactly. Other amounts are rounded up.
func Scaled(set *policy.Set, factor *big.Rat) (*policy.Set, error) {
	return editLimits(set, func(l *policy.Limit) {
		count := new(big.Rat).Mul(big.NewRat(l.Count, 1), factor)
		denom := count.Denom()
		refills := l.Algorithm == bucket.TokenBucket || l.Algorithm == bucket.Pacer
		if refills && denom.IsInt64() && int64(l.Per) <= math.MaxInt64/denom.Int64() { // half of 1/min is 1/2min
			l.Per *= time.Duration(denom.Int64())
			count = new(big.Rat).SetInt(count.Num())
		}
		l.Count = ceilTokens(count)
		if l.Burst < bucket.MaxTokens || !refills { // an unbounded queue stays unbounded
			l.Burst = ceilTokens(new(big.Rat).Mul(big.NewRat(l.Burst, 1), factor))
		}
	}).Set()
}

// ceilTokens rounds amount up, to at most bucket.MaxTokens.
func ceilTokens(amount *big.Rat) int64 {
	if amount.Cmp(big.NewRat(bucket.MaxTokens, 1)) >= 0 {
		return bucket.MaxTokens
	}
	whole, rest := new(big.Int).QuoRem(amount.Num(), amount.Denom(), new(big.Int))
	return whole.Int64() + int64(rest.Sign())
}

// Enforced returns the policies with shadow mode turned off, or nil if no limit is in shadow mode.
func Enforced(set *policy.Set) (*policy.Set, error) {
	found := false
	d := editLimits(set, func(l *policy.Limit) { found, l.Shadow = found || l.Shadow, false })
	if !found {
		return nil, nil
	}
	return d.Set()
}

// exact returns the policies without leases, sampling and usage metering.
func exact(set *policy.Set) (*policy.Set, error) {
	d := editLimits(set, func(l *policy.Limit) { l.Consistency = policy.Direct })
	for i := range d.Policies {
		d.Policies[i].Usage = nil // a replay must not be billed
	}
	return d.Set()
}

// editLimits returns a copy of the policies with sampling disabled and edit applied to every limit,
// including those of tiers and overrides.
func editLimits(set *policy.Set, edit func(*policy.Limit)) policy.Definition {
	edited := func(limits []policy.Limit) []policy.Limit {
		limits = slices.Clone(limits)
		for i := range limits {
			edit(&limits[i])
		}
		return limits
	}
	d := set.Definition()
	for i := range d.Policies {
		p := &d.Policies[i]
		p.Sample, p.Limits = 0, edited(p.Limits)
		for _, plans := range []*map[string]policy.Plan{&p.Tiers, &p.Overrides} {
			*plans = maps.Clone(*plans)
			for value, plan := range *plans {
				plan.Limits = edited(plan.Limits)
				(*plans)[value] = plan
			}
		}
	}
	return d
}
