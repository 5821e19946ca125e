package policy

import (
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// attributes reads the attributes section.
func (r *reader) attributes(n *yaml.Node) {
	const want = "attributes by name, such as {ip: {ipv4: 32, ipv6: 64}, api_key: {hash: true}}"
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
