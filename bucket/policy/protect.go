package policy

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// Protection says that a policy stands for a backend, and learns how many requests the backend takes at once. The zero value works.
//
// A Set adds one limit in flight to each variant of such a policy that is not unlimited. It is the last limit, is named "protect", and is Learned.
type Protection struct {
	// InFlight bounds the learned limit. 0 states no bound.
	InFlight int64
	// Errors is the share of calls that may fail beyond the usual share before the limit shrinks. Breaker is the share of failed calls at which the breaker
	// opens. Both are at most 1, and 0 is the default.
	Errors, Breaker float64
	// Shadow has the limit learn and count, and never deny.
	Shadow bool
	// OnUnreachable says what becomes of a request that the owner can't decide in time.
	OnUnreachable Unreachable
}

const (
	// learnedName is the name of the limit that a Protection becomes.
	learnedName = "protect"
	// mostLearned is its burst if no bound is stated.
	mostLearned = 100_000
)

// addLearned adds the learned limit to a variant of a policy with Protect.
func (p *Policy) addLearned() {
	if by := p.Protect; by != nil && !p.Unlimited {
		p.Limits = append(slices.Clip(p.Limits), Limit{
			Name: learnedName, Limit: bucket.Limit{Burst: cmp.Or(by.InFlight, mostLearned)},
			InFlight: true, Learned: true, Shadow: by.Shadow, OnUnreachable: by.OnUnreachable,
		})
	}
}

// stated returns limits without the one that a Set has added. The result may be the same slice.
func stated(limits []Limit) []Limit {
	isLearned := func(l Limit) bool { return l.Learned }
	if !slices.ContainsFunc(limits, isLearned) {
		return limits
	}
	return slices.DeleteFunc(slices.Clone(limits), isLearned)
}

// learnedText is LimitText of a learned limit.
func (l *Limit) learnedText() string {
	if l.Burst == mostLearned {
		return "in_flight learned"
	}
	return "in_flight learned, at most " + formatCount(l.Burst)
}

// wrongProtect says what is wrong with the protection of the policy, or "".
func (p *Policy) wrongProtect() string {
	isShare := func(x float64) bool { return x >= 0 && x <= 1 }
	switch by := p.Protect; {
	case by == nil:
	case by.InFlight < 0 || by.InFlight > bucket.MaxTokens:
		return fmt.Sprintf("in_flight %d, want 1 to %d, or 0 for no bound", by.InFlight, int64(bucket.MaxTokens))
	case !isShare(by.Errors) || !isShare(by.Breaker):
		return fmt.Sprintf("errors %v and breaker %v, want shares of at most 1, or 0 for the default", by.Errors, by.Breaker)
	case by.OnUnreachable > UnreachableAllow:
		return fmt.Sprintf("on_unreachable %d, want UnreachableLocal, UnreachableDeny or UnreachableAllow", by.OnUnreachable)
	case p.Unlimited && len(limitsOf(p.Name, p.Tiers))+len(limitsOf(p.Name, p.Overrides)) == 0:
		return "the policy is unlimited, so it protects nothing: leave unlimited out"
	case p.whyNoQueue() != "":
		return p.whyNoQueue() + protectApart
	}
	return ""
}

const protectApart = ": give protect a policy of its own, and decide this one with it (with)"

// wrongBesideProtect says why limit i can't stand beside the learned limit, or "". The limits have names.
func (p *Policy) wrongBesideProtect(i int) string {
	switch l := &p.Limits[i]; {
	case p.Protect == nil:
	case l.InFlight:
		return "protect learns how many requests may be in flight: leave this limit out, and use the in_flight of protect, such as protect: {in_flight: 500}"
	case l.Name == learnedName:
		return fmt.Sprintf("%q is the name of the limit that protect learns: give this one another name", learnedName)
	case i == MaxLimits-1:
		return fmt.Sprintf("protect is a limit too, so want at most %d others", MaxLimits-1)
	}
	return ""
}
