package policy

import (
	"fmt"
	"slices"
	"strings"
)

// Bounds of Plan.Share. The highest is the default of the best of MaxTiers tiers.
const (
	leastShare = 0.001
	mostShare  = 1e15
)

// wrongOrder says what is wrong with an order of tiers and at which of them, or "".
func wrongOrder(order []string) (at int, text string) {
	if len(order) > MaxTiers {
		return MaxTiers, fmt.Sprintf("%d of them, want at most %d", len(order), MaxTiers)
	}
	for i, name := range order {
		switch {
		case name == "" || len(name) > maxTierBytes:
			return i, fmt.Sprintf("tier %d has %d bytes, want 1 to %d", i+1, len(name), maxTierBytes)
		case slices.Contains(order[:i], name):
			return i, quoted(name) + " is named twice: leave one out"
		}
	}
	return 0, ""
}

const strictHasNoQueue = "the policy is strict, and Redis keeps no queue"

// whyNoQueue says why the policy can't have a queue, or "".
func (p *Policy) whyNoQueue() string {
	switch strict, _ := p.strictly(); {
	case strict:
		return strictHasNoQueue
	case p.Sample > 1:
		return "the policy has a sample, and a queue must see each request"
	case p.CostAfter:
		return "the policy has cost.after, and a queue must know the cost before the request goes"
	}
	return ""
}

// queueDefects returns all that is wrong with MaxWait, FairBy and Protect.
func (p *Policy) queueDefects() (ds []defect) {
	add := func(field string, index int, format string, args ...any) {
		ds = append(ds, defect{field, index, field + ": " + fmt.Sprintf(format, args...)})
	}
	switch {
	case p.MaxWait < 0 || p.MaxWait > AnyWait:
		add("max_wait", -1, "%v, want 0 to %.0fmin", p.MaxWait, AnyWait.Minutes())
	case p.MaxWait > 0 && p.whyNoQueue() != "":
		add("max_wait", -1, "%s: leave one of the two out", p.whyNoQueue())
	}
	if len(p.FairBy) > MaxKeyParts {
		add("fair_by", MaxKeyParts, "%d attributes, want at most %d", len(p.FairBy), MaxKeyParts)
	}
	for i, attribute := range p.FairBy[:min(len(p.FairBy), MaxKeyParts)] {
		if wrong := wrongPart(attribute); wrong != "" {
			add("fair_by", i, "attribute %d: %s", i+1, wrong)
		} else if slices.Contains(p.FairBy[:i], attribute) {
			add("fair_by", i, "%s is named twice: leave one out", quoted(attribute))
		}
	}
	if wrong := p.wrongProtect(); wrong != "" {
		add("protect", -1, "%s", wrong)
	}
	return ds
}

// hasStanding says whether the plan states a Share or KeepBack.
func (by *Plan) hasStanding() bool { return by.Share != 0 || by.KeepBack != nil }

// wrongStanding says what is wrong with the Share and KeepBack of a plan of the policy, or "". of is "tier" or "override".
func (p *Policy) wrongStanding(of string, by Plan) string {
	switch {
	case !by.hasStanding():
	case of != "tier":
		return "share and keep_back belong to a tier: leave them out"
	case by.Unlimited:
		return "it is unlimited, so it never waits: leave share and keep_back out"
	case by.Share != 0 && !(by.Share >= leastShare && by.Share <= mostShare):
		return fmt.Sprintf("share %v, want %v to %v", by.Share, leastShare, mostShare)
	case by.KeepBack == nil:
	case !(*by.KeepBack >= 0 && *by.KeepBack < 1):
		return fmt.Sprintf("keep_back %s, want at least 0%% and less than 100%%", formatShare(*by.KeepBack))
	case p.whyNoQueue() != "":
		return "keep_back: " + p.whyNoQueue() + ": leave one of the two out"
	}
	return ""
}

// wrongUnordered says what to do if a tier states a Share or KeepBack and the order lacks it, or "".
func wrongUnordered(tier string, by Plan, order []string) string {
	const need = "share and keep_back need the tier's place in the order of tiers: "
	if !by.hasStanding() || slices.Contains(order, tier) {
		return ""
	}
	if len(order) == 0 {
		return need + "add the order to the file, best first, such as tiers: [paid, free]"
	}
	if near := nearest(tier, order); len(near) > 0 {
		return need + "did you mean " + strings.Join(near, " or ") + "?"
	}
	return need + "add it to the tiers of the file"
}

// formatShare returns a part of 1 as a percentage.
func formatShare(share float64) string { return fmt.Sprintf("%.8g%%", share*100) }
