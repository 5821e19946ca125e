package policy

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// Protection configures adaptive concurrency: the policy represents a backend, and learns how many
// concurrent requests it can handle. The zero value is ready to use.
//
// A Set adds a concurrency limit to each variant of such a policy that is not unlimited. That limit
// comes last, is named "protect", and has Learned set.
type Protection struct {
	// InFlight is the upper bound of the learned limit. 0 means no explicit bound.
	InFlight int64
	// Errors is the failure rate above the backend's usual rate at which the limit shrinks. Breaker
	// is the failure rate at which the circuit breaker opens. Both are fractions up to 1, and 0
	// selects the default.
	Errors, Breaker float64
	// Shadow makes the limit learn and count, but never deny.
	Shadow bool
	// OnUnreachable is the fallback for a request that the owner cannot decide in time.
	OnUnreachable Unreachable
}

const (
	// learnedName is the name of the limit that a Protection adds.
	learnedName = "protect"
	// defaultMaxLearned is that limit's burst if Protection.InFlight is 0.
	defaultMaxLearned = 100_000
)

// addLearned adds the learned limit to a variant of a policy with Protect.
func (p *Policy) addLearned() {
	if protect := p.Protect; protect != nil && !p.Unlimited {
		p.Limits = append(slices.Clip(p.Limits), Limit{
			Name: learnedName, Limit: bucket.Limit{Burst: cmp.Or(protect.InFlight, defaultMaxLearned)},
			InFlight: true, Learned: true, Shadow: protect.Shadow, OnUnreachable: protect.OnUnreachable,
		})
	}
}

// withoutLearned returns limits without the learned limit. The result may be the same slice.
func withoutLearned(limits []Limit) []Limit {
	isLearned := func(l Limit) bool { return l.Learned }
	if !slices.ContainsFunc(limits, isLearned) {
		return limits
	}
	return slices.DeleteFunc(slices.Clone(limits), isLearned)
}

// learnedText implements LimitText for a learned limit.
func (l *Limit) learnedText() string {
	if l.Burst == defaultMaxLearned {
		return "in_flight learned"
	}
	return "in_flight learned, at most " + formatCount(l.Burst)
}

// protectProblem describes what is wrong with p.Protect, or returns "".
func (p *Policy) protectProblem() string {
	isShare := func(x float64) bool { return x >= 0 && x <= 1 }
	switch protect := p.Protect; {
	case protect == nil:
	case protect.InFlight < 0 || protect.InFlight > bucket.MaxTokens:
		return fmt.Sprintf("in_flight %d, want 1 to %d, or 0 for no bound", protect.InFlight, int64(bucket.MaxTokens))
	case !isShare(protect.Errors) || !isShare(protect.Breaker):
		return fmt.Sprintf("errors %v and breaker %v, want fractions of at most 1, or 0 for the default",
			protect.Errors, protect.Breaker)
	case protect.OnUnreachable > UnreachableAllow:
		return fmt.Sprintf("on_unreachable %d, want UnreachableLocal, UnreachableDeny or UnreachableAllow",
			protect.OnUnreachable)
	case p.Unlimited && len(limitsOf(p.Name, p.Tiers))+len(limitsOf(p.Name, p.Overrides)) == 0:
		return "the policy is unlimited, so it protects nothing: remove unlimited"
	case p.whyNoQueue() != "":
		return p.whyNoQueue() + protectAdvice
	}
	return ""
}

const protectAdvice = ": move protect to a separate policy, and link the two using with"

// protectConflict describes how limit i conflicts with the learned limit, or returns "". All limits
// must be named.
func (p *Policy) protectConflict(i int) string {
	switch l := &p.Limits[i]; {
	case p.Protect == nil:
	case l.InFlight:
		return "protect learns the concurrency limit: remove this limit, " +
			"and set an upper bound in protect, such as protect: {in_flight: 500}"
	case l.Name == learnedName:
		return fmt.Sprintf("%q is reserved for the limit that protect learns: rename this limit", learnedName)
	case i == MaxLimits-1:
		return fmt.Sprintf("protect counts as a limit, so want at most %d other limits", MaxLimits-1)
	}
	return ""
}
