package policy

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// attributes reads the attributes section.
func (r *reader) attributes(n *yaml.Node) {
	const want = "attributes by name, such as {ip: {ipv4: 24, ipv6: 56}, api_key: {hash: true}}"
	if !r.expect(n, yaml.MappingNode, "attributes: ", want) {
		return
	}
	r.Attributes = make(map[string]Attribute)
	for i := 0; i+1 < len(n.Content); i += 2 {
		name := n.Content[i]
		if !r.expectName(name, "attributes: ") {
			continue
		}
		where := fmt.Sprintf("attribute %s: ", quoted(name.Value))
		if problem := nameProblem(name.Value); problem != "" {
			r.errorf(name, "%s%s", where, problem)
		}
		if _, duplicate := r.Attributes[name.Value]; duplicate {
			r.errorf(name, "%sappears twice: remove one", where)
		}
		m := r.mapping(n.Content[i+1], where, attributeGrammar)
		if m == nil {
			continue
		}
		a := Attribute{IPv4: r.prefixLength(m, where, "ipv4"), IPv6: r.prefixLength(m, where, "ipv6")}
		if v := m.values["hash"]; v != nil {
			a.Hash = r.boolean(v, where+"hash: ")
		}
		if problem := a.problem(); problem != "" {
			r.errorf(m.node, "%s%s", where, problem)
		}
		r.Attributes[name.Value] = a
	}
}

// prefixLength reads the field ipv4 or ipv6. It returns 0 if the field is absent or invalid.
func (r *reader) prefixLength(m *mapping, where, field string) int {
	v := m.values[field]
	if v == nil || !r.expect(v, yaml.ScalarNode, where+field+": ", "a number of bits") {
		return 0
	}
	n, err := strconv.Atoi(v.Value)
	if err != nil || n < 1 {
		r.errorf(v, "%s%s %s: want a number of bits above zero", where, field, quoted(v.Value))
		return 0
	}
	return n
}

// exempt reads the exempt section.
func (r *reader) exempt(n *yaml.Node) {
	if !r.expect(n, yaml.SequenceNode, "exempt: ", "a list of conditions, such as [{route: [/healthz]}]") {
		return
	}
	for i, c := range n.Content {
		where := fmt.Sprintf("exempt %d: ", i+1)
		before := len(r.err.Problems)
		when, _ := r.when(c, where, false)
		if len(when) == 0 && len(r.err.Problems) == before {
			r.errorf(c, "%san empty condition would exempt every request: remove it", where)
		}
		r.Exempt = append(r.Exempt, when)
	}
}

// when reads a condition. allowNot permits the field "not".
func (r *reader) when(n *yaml.Node, where string, allowNot bool) (c Condition, not Any) {
	if !r.expect(n, yaml.MappingNode, where, `attributes, such as {user: present, route: "/v1/*"}`) {
		return nil, nil
	}
	c = make(Condition)
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if !r.expectName(name, where) {
			continue
		}
		if name.Value == "not" {
			if !allowNot {
				r.errorf(name, "%snot is allowed only directly in a policy's when: remove it", where)
			} else {
				not = r.negations(value, where+"not: ")
			}
			continue
		}
		if _, duplicate := c[name.Value]; duplicate {
			r.errorf(name, "%s%s appears twice: write its values as one list", where, name.Value)
			continue
		}
		t, ok := r.test(value, where+shortened(name.Value)+": ")
		if !ok {
			continue
		}
		c[name.Value] = t
		for _, problem := range (Condition{name.Value: t}).problems(r.Attributes) {
			r.errorf(value, "%s%s", where, problem)
		}
	}
	return c, not
}

// negations reads the value of "not": one condition or a list of them.
func (r *reader) negations(n *yaml.Node, where string) (not Any) {
	all := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		all = n.Content
	}
	for _, item := range all {
		before := len(r.err.Problems)
		c, _ := r.when(item, where, false)
		if len(c) == 0 && len(r.err.Problems) == before {
			r.errorf(item, "%san empty condition would exclude every request: remove it", where)
		}
		not = append(not, c)
	}
	return not
}

// test reads the requirement on one attribute.
func (r *reader) test(n *yaml.Node, where string) (t Test, ok bool) {
	const want = "present, absent, a value, or a list of values"
	if n.Kind == yaml.SequenceNode && len(n.Content) > 0 {
		for _, v := range n.Content {
			if !r.expect(v, yaml.ScalarNode, where, "a value") {
				return t, false
			}
			if isPresenceKeyword(v.Value) && v.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle) == 0 {
				r.errorf(v, "%s%s cannot be in a list: write it on its own, or write %q to match that value",
					where, v.Value, v.Value)
				return t, false
			}
			t.OneOf = append(t.OneOf, v.Value)
		}
		return t, true
	}
	if n.Kind == yaml.SequenceNode {
		r.errorf(n, "%san empty list: want %s", where, want)
		return t, false
	}
	if !r.expect(n, yaml.ScalarNode, where, want) {
		return t, false
	}
	switch {
	case n.Value == "present":
	case n.Value == "absent":
		t.Absent = true
	case isPresenceKeyword(n.Value) && n.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle) == 0:
		r.errorf(n, "%s%s: write %s, or %q to match that value", where, n.Value, strings.ToLower(n.Value), n.Value)
		return t, false
	default:
		t.OneOf = []string{n.Value}
	}
	return t, true
}

// isPresenceKeyword reports whether text is "present" or "absent", ignoring case.
func isPresenceKeyword(text string) bool {
	return strings.EqualFold(text, "present") || strings.EqualFold(text, "absent")
}

var (
	apiKeysGrammar = grammar{
		name: "api_keys", fields: []string{"attribute", "required", "shadow", "invalid", "except", "keys"},
	}
	apiKeyGrammar = grammar{
		name: "api_key", fields: []string{"hash", "user", "tenant", "tier", "addresses", "expires_at"},
	}
)

// apiKeys reads the api_keys section. It need not list any keys, because they may all be in the
// limits store.
func (r *reader) apiKeys(n *yaml.Node) {
	const where = "api_keys: "
	r.APIKeys = new(APIKeys)
	m := r.mapping(n, where, apiKeysGrammar)
	if m == nil {
		return
	}
	if v := m.values["attribute"]; v != nil && r.expectName(v, where+"attribute: ") {
		r.APIKeys.Attribute = v.Value
	}
	if v := m.values["required"]; v != nil {
		r.APIKeys.Required = r.boolean(v, where+"required: ")
	}
	if v := m.values["shadow"]; v != nil {
		r.APIKeys.Shadow = r.boolean(v, where+"shadow: ")
	}
	if v := m.values["invalid"]; v != nil && r.expectName(v, where+"invalid: ") {
		r.APIKeys.Invalid, r.invalidKeys = v.Value, v
	}
	if v := m.values["except"]; v != nil && r.expect(v, yaml.SequenceNode, where+"except: ", "a list of policies") {
		r.exceptKeys = v
		for _, item := range v.Content {
			if r.expectName(item, where+"except: ") {
				r.APIKeys.Except = append(r.APIKeys.Except, item.Value)
			}
		}
	}
	var nodes []*yaml.Node
	const wantKeys = "a list of keys, such as [{hash: ..., user: ann}]"
	if v := m.values["keys"]; v != nil && r.expect(v, yaml.SequenceNode, where+"keys: ", wantKeys) {
		for i, item := range v.Content {
			if k, ok := r.apiKey(item, fmt.Sprintf("%skey %d: ", where, i+1)); ok {
				r.APIKeys.Keys, nodes = append(r.APIKeys.Keys, k), append(nodes, item)
			}
		}
	}
	r.APIKeys.validate(r.Attributes, func(key int, text string) {
		if key < 0 {
			r.errorf(n, "%s%s", where, text)
		} else {
			r.errorf(nodes[key], "%skey at line %d: %s", where, nodes[key].Line, text)
		}
	})
}

// apiKey reads one key. ok is false after an error.
func (r *reader) apiKey(n *yaml.Node, where string) (k APIKey, ok bool) {
	before := len(r.err.Problems)
	m := r.mapping(n, where, apiKeyGrammar)
	if m == nil {
		return k, false
	}
	const wantHash = "the SHA-256 of the key in hex"
	if v := r.required(m, where, "hash", wantHash); v != nil && r.expect(v, yaml.ScalarNode, where+"hash: ", wantHash) {
		// Use the raw text, because YAML takes a hash without letters for a number.
		if err := k.Hash.UnmarshalText([]byte(v.Value)); err != nil {
			r.errorf(v, "%shash: %v", where, err)
		}
	}
	for name, into := range map[string]*string{userAttribute: &k.User, tenantAttribute: &k.Tenant, TierAttribute: &k.Tier} {
		if v := m.values[name]; v != nil && r.expect(v, yaml.ScalarNode, where+name+": ", "a string") {
			*into = v.Value
		}
	}
	if v := m.values["expires_at"]; v != nil && r.expect(v, yaml.ScalarNode, where+"expires_at: ", "a date or a time") {
		var err error
		if k.ExpiresAt, err = ParseExpiry(v.Value); err != nil {
			r.errorf(v, "%sexpires_at: %v", where, err)
		}
	}
	const wantAddresses = "a list of addresses or networks, such as [192.0.2.0/24]"
	if v := m.values["addresses"]; v != nil && r.expect(v, yaml.SequenceNode, where+"addresses: ", wantAddresses) {
		for _, item := range v.Content {
			if !r.expect(item, yaml.ScalarNode, where+"addresses: ", "an address or a network") {
				continue
			}
			a, err := parseNetwork(item.Value)
			if err != nil {
				r.errorf(item, "%saddresses: %v", where, err)
			}
			k.Addresses = append(k.Addresses, a)
		}
		if len(v.Content) == 0 {
			r.errorf(v, "%saddresses: an empty list allows no address: remove the field to allow all", where)
		}
	}
	return k, len(r.err.Problems) == before
}

// ParseAddresses parses addresses and networks for APIKey.Addresses. The error wraps ErrInvalid.
func ParseAddresses(texts []string) (all []netip.Prefix, err error) {
	for _, text := range texts {
		a, err := parseNetwork(text)
		if err != nil {
			return nil, fmt.Errorf("%w: addresses: %w", ErrInvalid, err)
		}
		all = append(all, a)
	}
	return all, nil
}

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

// readUnits reads the units section.
func (r *reader) readUnits(n *yaml.Node) {
	if !r.expect(n, yaml.SequenceNode, "units: ", "a list of units, such as [requests, input_tokens]") {
		return
	}
	for _, unit := range n.Content {
		if !r.expectName(unit, "units: ") {
			continue
		}
		if problem := nameProblem(unit.Value); problem != "" {
			r.errorf(unit, "units: %s", problem)
		} else if slices.Contains(r.Units, unit.Value) {
			r.errorf(unit, "units: %s appears twice: remove one", quoted(unit.Value))
		} else {
			r.Units = append(r.Units, unit.Value)
		}
	}
}

// unit reads the name of a declared unit. It returns "" after an error.
func (r *reader) unit(n *yaml.Node, where string) string {
	known := slices.Concat([]string{Requests}, r.Units, r.implicitUnits)
	if r.Prices != nil {
		known = append(known, Price)
	}
	if slices.Contains(known, n.Value) {
		return n.Value
	}
	if near := nearest(n.Value, known); len(near) > 0 {
		r.errorf(n, "%sunknown unit %s: did you mean %s?", where, quoted(n.Value), strings.Join(near, " or "))
	} else {
		r.errorf(n, "%sunknown unit %s: want %s, or add it to the units of the file, as in units: [requests, input_tokens]",
			where, quoted(n.Value), listed(known))
	}
	return ""
}

var costGrammar = grammar{name: "cost", fields: []string{"unit", "by", "weights", "default", "estimate", "after"}}

// cost reads a policy's cost section.
func (r *reader) cost(n *yaml.Node, where string, p *Policy) {
	m := r.mapping(n, where, costGrammar)
	if m == nil {
		return
	}
	estimate, after := m.values["estimate"], m.values["after"]
	if estimate != nil {
		r.estimate(estimate, where+"estimate: ", p)
	}
	if after != nil {
		p.CostAfter = r.boolean(after, where+"after: ")
	}
	mentions := func(field string) bool {
		return m.values[field] != nil || slices.Contains(m.suggested, strconv.Quote(field))
	}
	if slices.ContainsFunc([]string{"unit", "by", "weights", "default"}, mentions) ||
		!mentions("estimate") && !mentions("after") {
		p.Weights = r.weights(m, where)
	}
}

// weights reads the fields of a cost section that define Weights.
func (r *reader) weights(m *mapping, where string) (w Weights) {
	if v := m.values["unit"]; v != nil && r.expectName(v, where+"unit: ") {
		w.Unit = r.unit(v, where)
	}
	if v := r.required(m, where, "by", "an attribute, such as model"); v != nil && r.expectName(v, where+"by: ") {
		w.By = v.Value
	}
	const want = `weights by value, such as {"large-*": 20}`
	if v := r.required(m, where, "weights", want); v != nil && r.expect(v, yaml.MappingNode, where+"weights: ", want) {
		w.Weights = map[string]int64{}
		for i := 0; i+1 < len(v.Content); i += 2 {
			name, value := v.Content[i], v.Content[i+1]
			if !r.expect(name, yaml.ScalarNode, where+"weights: ", "a value of the attribute") {
				continue
			}
			if _, duplicate := w.Weights[name.Value]; duplicate {
				r.errorf(name, "%sweights: %s appears twice: remove one", where, quoted(name.Value))
			}
			w.Weights[name.Value] = r.positiveCount(value, where+"weights: "+strconv.Quote(name.Value)+": ")
		}
	}
	if v := m.values["default"]; v != nil {
		w.Default = r.positiveCount(v, where+"default: ")
	}
	return w
}

// positiveCount reads a whole number above zero. It returns 1 after an error.
func (r *reader) positiveCount(n *yaml.Node, where string) int64 {
	if !r.expect(n, yaml.ScalarNode, where, "a whole number above zero") {
		return 1
	}
	weight, err := ParseCount(n.Value)
	switch {
	case err != nil:
		r.reportNumber(n, where, err)
		return 1
	case weight == 0:
		r.errorf(n, "%s0, want a whole number above zero", where)
		return 1
	}
	return weight
}

// discard reads the top-level list of state that an edit may detach.
func (r *reader) discard(n *yaml.Node) {
	if !r.expect(n, yaml.SequenceNode, "discard: ", "a list of policies or limits, such as [old, api/monthly]") {
		return
	}
	for _, item := range n.Content {
		if r.expectName(item, "discard: ") {
			r.Discard = append(r.Discard, strings.TrimSpace(item.Value))
		}
	}
}
