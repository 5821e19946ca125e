package policy

import (
	"fmt"
	"slices"
	"strings"
)

// Bounds of Plan.Share. maxShare is the default weight of the highest of MaxTiers tiers.
const (
	minShare = 0.001
	maxShare = 1e15
)

// tierOrderProblem describes what is wrong with the ranking of tiers and at which index, or returns
// "".
func tierOrderProblem(order []string) (at int, text string) {
	if len(order) > MaxTiers {
		return MaxTiers, fmt.Sprintf("%d entries, want at most %d", len(order), MaxTiers)
	}
	for i, name := range order {
		switch {
		case name == "" || len(name) > maxTierBytes:
			return i, fmt.Sprintf("tier %d has %d bytes, want 1 to %d", i+1, len(name), maxTierBytes)
		case slices.Contains(order[:i], name):
			return i, quoted(name) + " is listed twice: remove one"
		}
	}
	return 0, ""
}

const strictHasNoQueue = "the policy is strict, and Redis has no queue"

// whyNoQueue explains why the policy cannot have a queue, or returns "".
func (p *Policy) whyNoQueue() string {
	switch strict, _ := p.strictness(); {
	case strict:
		return strictHasNoQueue
	case p.Sample > 1:
		return "the policy is sampled, but a queue must see every request"
	case p.CostAfter:
		return "the policy has cost.after, but a queue must know the cost in advance"
	}
	return ""
}

// queueDefects validates MaxWait, FairBy and Protect.
func (p *Policy) queueDefects() (ds []defect) {
	add := func(field string, index int, format string, args ...any) {
		ds = append(ds, defect{field, index, field + ": " + fmt.Sprintf(format, args...)})
	}
	switch {
	case p.MaxWait < 0 || p.MaxWait > AnyWait:
		add("max_wait", -1, "%v, want 0 to %.0fmin", p.MaxWait, AnyWait.Minutes())
	case p.MaxWait > 0 && p.whyNoQueue() != "":
		add("max_wait", -1, "%s: remove one of the two", p.whyNoQueue())
	}
	if len(p.FairBy) > MaxKeyParts {
		add("fair_by", MaxKeyParts, "%d attributes, want at most %d", len(p.FairBy), MaxKeyParts)
	}
	for i, attribute := range p.FairBy[:min(len(p.FairBy), MaxKeyParts)] {
		if problem := keyPartProblem(attribute); problem != "" {
			add("fair_by", i, "attribute %d: %s", i+1, problem)
		} else if slices.Contains(p.FairBy[:i], attribute) {
			add("fair_by", i, "%s is listed twice: remove one", quoted(attribute))
		}
	}
	if problem := p.protectProblem(); problem != "" {
		add("protect", -1, "%s", problem)
	}
	return ds
}

// hasStanding reports whether the plan sets Share or KeepBack.
func (plan *Plan) hasStanding() bool { return plan.Share != 0 || plan.KeepBack != nil }

// standingProblem describes what is wrong with a plan's Share and KeepBack, or returns "". kind is
// "tier" or "override".
func (p *Policy) standingProblem(kind string, plan Plan) string {
	switch {
	case !plan.hasStanding():
	case kind != "tier":
		return "share and keep_back apply only to tiers: remove them"
	case plan.Unlimited:
		return "it is unlimited, so it never waits: remove share and keep_back"
	case plan.Share != 0 && !(plan.Share >= minShare && plan.Share <= maxShare):
		return fmt.Sprintf("share %v, want %v to %v", plan.Share, minShare, maxShare)
	case plan.KeepBack == nil:
	case !(*plan.KeepBack >= 0 && *plan.KeepBack < 1):
		return fmt.Sprintf("keep_back %s, want at least 0%% and less than 100%%", formatShare(*plan.KeepBack))
	case p.whyNoQueue() != "":
		return "keep_back: " + p.whyNoQueue() + ": remove one of the two"
	}
	return ""
}

// unorderedTierProblem returns a message if a tier sets Share or KeepBack but is not in order, or
// "".
func unorderedTierProblem(tier string, plan Plan, order []string) string {
	const need = "share and keep_back need the tier's rank in the top-level tiers list: "
	if !plan.hasStanding() || slices.Contains(order, tier) {
		return ""
	}
	if len(order) == 0 {
		return need + "add that list, highest tier first, such as tiers: [paid, free]"
	}
	if near := nearest(tier, order); len(near) > 0 {
		return need + "did you mean " + strings.Join(near, " or ") + "?"
	}
	return need + "add the tier to that list"
}

// formatShare formats a fraction as a percentage.
func formatShare(share float64) string { return fmt.Sprintf("%.8g%%", share*100) }
