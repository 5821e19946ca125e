package policy

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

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
