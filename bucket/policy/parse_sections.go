package policy

import (
	"cmp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

var protectGrammar = grammar{name: "protect", fields: []string{"in_flight", "errors", "breaker"}}

// tierOrder reads the top-level ranking of tiers.
func (r *reader) tierOrder(n *yaml.Node) {
	const want = "a list of tiers, highest first, such as [paid, free]"
	if !r.expect(n, yaml.SequenceNode, "tiers: ", want) {
		return
	}
	if len(n.Content) == 0 {
		r.errorf(n, "tiers: empty, want %s, or remove the field", want)
	}
	var nodes []*yaml.Node
	for _, tier := range n.Content {
		if r.expect(tier, yaml.ScalarNode, "tiers: ", "the name of a tier") {
			r.Tiers, nodes = append(r.Tiers, tier.Value), append(nodes, tier)
		}
	}
	if at, problem := tierOrderProblem(r.Tiers); problem != "" {
		r.errorf(nodes[at], "tiers: %s", problem)
		r.Tiers = r.Tiers[:min(len(r.Tiers), MaxTiers+1)]
	}
}

// queueSettings reads a policy's max_wait, fair_by and protect. It must run before the limits are
// read.
func (r *reader) queueSettings(m *mapping, where string, p *Policy, nodes map[fieldRef]*yaml.Node, defaults behaviour) {
	const wantWait = "a duration, such as 500ms"
	if v := m.values["max_wait"]; v != nil && r.expect(v, yaml.ScalarNode, where+"max_wait: ", wantWait) {
		var err error
		if p.MaxWait, err = parseWait(v.Value); err != nil {
			r.reportNumber(v, where, err)
		}
		nodes[fieldRef{"max_wait", -1}] = v
	}
	r.maxWait = p.MaxWait
	if v := m.values["fair_by"]; v != nil {
		r.fairBy(v, where+"fair_by: ", p, nodes)
	}
	if v := m.values["protect"]; v != nil {
		if p.Protect = r.protection(v, where+"protect: ", defaults); p.Protect == nil {
			return
		}
		if defaults.consistency == Strict {
			r.errorf(v, "%sprotect: %s", where, strictHasNoQueue+protectAdvice)
			return
		}
		nodes[fieldRef{"protect", -1}] = v
		p.Sample = max(defaults.sample, 0) // normally set from the limits, but there may be none
	}
}

func (r *reader) fairBy(n *yaml.Node, where string, p *Policy, nodes map[fieldRef]*yaml.Node) {
	const want = "a list of attributes, such as [tenant]"
	if !r.expect(n, yaml.SequenceNode, where, want) {
		return
	}
	if len(n.Content) == 0 {
		r.errorf(n, "%sempty, want %s, or remove the field", where, want)
	}
	for _, attribute := range n.Content {
		if r.expectName(attribute, where) {
			nodes[fieldRef{"fair_by", len(p.FairBy)}] = attribute
			p.FairBy = append(p.FairBy, attribute.Value)
		}
	}
}

// protection reads protect. It returns nil only for "false", so that a mistake here does not also
// cause an error about missing limits.
func (r *reader) protection(n *yaml.Node, where string, defaults behaviour) *Protection {
	protect := &Protection{Shadow: defaults.shadow, OnUnreachable: defaults.onUnreachable}
	if n.ShortTag() == "!!bool" {
		if r.boolean(n, where) {
			return protect
		}
		return nil
	}
	if !r.expect(n, yaml.MappingNode, where, "true, or fields such as {in_flight: 500, errors: 20%, breaker: 95%}") {
		return protect
	}
	m := r.mapping(n, where, protectGrammar)
	const wantBound = "an upper bound for the learned limit, such as 500"
	if v := m.values["in_flight"]; v != nil && r.expect(v, yaml.ScalarNode, where+"in_flight: ", wantBound) {
		var err error
		if protect.InFlight, err = ParseCount(v.Value); err != nil {
			r.reportNumber(v, where+"in_flight: ", err)
		} else if protect.InFlight == 0 {
			r.errorf(v, "%sin_flight: 0, want at least 1, or remove the field", where)
		}
	}
	protect.Errors = r.shareOfCalls(m.values["errors"], where+"errors: ")
	protect.Breaker = r.shareOfCalls(m.values["breaker"], where+"breaker: ")
	return protect
}

// shareOfCalls reads a percentage in (0%, 100%] as a fraction. It returns 0 if n is nil or invalid.
func (r *reader) shareOfCalls(n *yaml.Node, where string) float64 {
	share, ok := r.percentage(n, where)
	if ok && (share == 0 || share > 1) {
		r.errorf(n, "%s%s, want more than 0%% and at most 100%%", where, n.Value)
		return 0
	}
	return share
}

// percentage reads a percentage as a fraction. n may be nil.
func (r *reader) percentage(n *yaml.Node, where string) (share float64, ok bool) {
	const want = "a percentage, such as 30%"
	if n == nil || !r.expect(n, yaml.ScalarNode, where, want) {
		return 0, false
	}
	if !percentage.MatchString(n.Value) {
		r.errorf(n, "%s%s, want %s", where, quoted(n.Value), want)
		return 0, false
	}
	share, err := strconv.ParseFloat(strings.TrimSuffix(n.Value, "%")+"e-2", 64)
	return share, err == nil
}

// standing reads share and keep_back of a tier or an override into its plan.
func (r *reader) standing(m *mapping, where, kind string, name *yaml.Node, p *Policy, plan *Plan) {
	const want = "a weight above 0, such as 5"
	if v := m.values["share"]; v != nil && r.expect(v, yaml.ScalarNode, where+"share: ", want) {
		if share, err := strconv.ParseFloat(v.Value, 64); err == nil && share > 0 {
			plan.Share = share
		} else {
			r.errorf(v, "%sshare: %s, want %s", where, quoted(v.Value), want)
		}
	}
	if share, ok := r.percentage(m.values["keep_back"], where+"keep_back: "); ok {
		plan.KeepBack = &share
	}
	if problem := cmp.Or(p.standingProblem(kind, *plan), unorderedTierProblem(name.Value, *plan, r.Tiers)); problem != "" {
		r.errorf(name, "%s%s", where, problem)
	}
}

// needsNoLimits reports whether a policy or tier is complete without limits.
func (m *mapping) needsNoLimits(p *Policy) bool {
	return m.values["protect"] != nil && p.Protect != nil || m.values["share"] != nil || m.values["keep_back"] != nil
}
