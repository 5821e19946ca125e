package policy

import (
	"cmp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

var protectGrammar = grammar{of: "protect", known: []string{"in_flight", "errors", "breaker"}}

// order reads the order of tiers.
func (r *reader) order(n *yaml.Node) {
	const want = "a list of tiers, best first, such as [paid, free]"
	if !r.is(n, yaml.SequenceNode, "tiers: ", want) {
		return
	}
	if len(n.Content) == 0 {
		r.wrong(n, "tiers: none, want %s, or leave it out", want)
	}
	var places []*yaml.Node
	for _, tier := range n.Content {
		if r.is(tier, yaml.ScalarNode, "tiers: ", "the name of a tier") {
			r.Tiers, places = append(r.Tiers, tier.Value), append(places, tier)
		}
	}
	if at, wrong := wrongOrder(r.Tiers); wrong != "" {
		r.wrong(places[at], "tiers: %s", wrong)
		r.Tiers = r.Tiers[:min(len(r.Tiers), MaxTiers+1)]
	}
}

// waiting reads max_wait, fair_by and protect of a policy. It comes before the limits are read.
func (r *reader) waiting(m *mapping, where string, p *Policy, places map[place]*yaml.Node, said behaviour) {
	if v := m.values["max_wait"]; v != nil && r.is(v, yaml.ScalarNode, where+"max_wait: ", "a time, such as 500ms") {
		var err error
		if p.MaxWait, err = parseWait(v.Value); err != nil {
			r.number(v, where, err)
		}
		places[place{"max_wait", -1}] = v
	}
	r.maxWait = p.MaxWait
	if v := m.values["fair_by"]; v != nil {
		r.fairBy(v, where+"fair_by: ", p, places)
	}
	if v := m.values["protect"]; v != nil {
		if p.Protect = r.protection(v, where+"protect: ", said); p.Protect == nil {
			return
		}
		if said.consistency == Strict {
			r.wrong(v, "%sprotect: %s", where, strictHasNoQueue+protectApart)
			return
		}
		places[place{"protect", -1}] = v
		p.Sample = max(said.sample, 0) // there may be no limit to say so
	}
}

func (r *reader) fairBy(n *yaml.Node, where string, p *Policy, places map[place]*yaml.Node) {
	const want = "a list of attributes, such as [tenant]"
	if !r.is(n, yaml.SequenceNode, where, want) {
		return
	}
	if len(n.Content) == 0 {
		r.wrong(n, "%snone, want %s, or leave it out", where, want)
	}
	for _, attribute := range n.Content {
		if r.isName(attribute, where) {
			places[place{"fair_by", len(p.FairBy)}] = attribute
			p.FairBy = append(p.FairBy, attribute.Value)
		}
	}
}

// protection reads protect. It returns nil only for false, so that a mistake here does not make limits seem to be missing.
func (r *reader) protection(n *yaml.Node, where string, said behaviour) *Protection {
	by := &Protection{Shadow: said.shadow, OnUnreachable: said.onUnreachable}
	if n.ShortTag() == "!!bool" {
		if r.yes(n, where) {
			return by
		}
		return nil
	}
	if !r.is(n, yaml.MappingNode, where, "true, or fields such as {in_flight: 500, errors: 20%, breaker: 95%}") {
		return by
	}
	m := r.mapping(n, where, protectGrammar)
	if v := m.values["in_flight"]; v != nil && r.is(v, yaml.ScalarNode, where+"in_flight: ", "the most that may be learned, such as 500") {
		var err error
		if by.InFlight, err = ParseCount(v.Value); err != nil {
			r.number(v, where+"in_flight: ", err)
		} else if by.InFlight == 0 {
			r.wrong(v, "%sin_flight: 0, want at least 1, or leave it out", where)
		}
	}
	by.Errors, by.Breaker = r.shareOfCalls(m.values["errors"], where+"errors: "), r.shareOfCalls(m.values["breaker"], where+"breaker: ")
	return by
}

// shareOfCalls reads a percentage above 0 as a part of 1. It returns 0 if n is nil or wrong.
func (r *reader) shareOfCalls(n *yaml.Node, where string) float64 {
	share, ok := r.percentage(n, where)
	if ok && (share == 0 || share > 1) {
		r.wrong(n, "%s%s, want more than 0%% and at most 100%%", where, n.Value)
		return 0
	}
	return share
}

// percentage reads a percentage as a part of 1. n may be nil.
func (r *reader) percentage(n *yaml.Node, where string) (share float64, ok bool) {
	const want = "a percentage, such as 30%"
	if n == nil || !r.is(n, yaml.ScalarNode, where, want) {
		return 0, false
	}
	if !percentage.MatchString(n.Value) {
		r.wrong(n, "%s%s, want %s", where, quoted(n.Value), want)
		return 0, false
	}
	share, err := strconv.ParseFloat(strings.TrimSuffix(n.Value, "%")+"e-2", 64)
	return share, err == nil
}

// standing reads share and keep_back of a tier or an override into its plan.
func (r *reader) standing(m *mapping, where, of string, name *yaml.Node, p *Policy, plan *Plan) {
	const want = "a weight above 0, such as 5"
	if v := m.values["share"]; v != nil && r.is(v, yaml.ScalarNode, where+"share: ", want) {
		if share, err := strconv.ParseFloat(v.Value, 64); err == nil && share > 0 {
			plan.Share = share
		} else {
			r.wrong(v, "%sshare: %s, want %s", where, quoted(v.Value), want)
		}
	}
	if share, ok := r.percentage(m.values["keep_back"], where+"keep_back: "); ok {
		plan.KeepBack = &share
	}
	if wrong := cmp.Or(p.wrongStanding(of, *plan), wrongUnordered(name.Value, *plan, r.Tiers)); wrong != "" {
		r.wrong(name, "%s%s", where, wrong)
	}
}

// needsNoLimits says whether a policy or a tier is complete without limits.
func (m *mapping) needsNoLimits(p *Policy) bool {
	return m.values["protect"] != nil && p.Protect != nil || m.values["share"] != nil || m.values["keep_back"] != nil
}
