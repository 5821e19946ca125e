package policy

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A grammar lists the fields that a mapping may have, in the order in which messages suggest them.
// Each field must also be in the language table.
type grammar struct {
	name   string // the mapping's name in the language table
	fields []string
}

var (
	topGrammar = grammar{
		name: "file",
		fields: []string{
			"version", "attributes", "api_keys", "customers", "units", "prices", "exempt", "tiers", "policies", "llm_proxy",
		},
	}
	policyGrammar = grammar{
		name: "policy",
		fields: []string{
			"when", "key", "on_missing", "limits", "unlimited", "tiers", "overrides", "with", "replaces", "cost",
			"shadow", "consistency", "sample", "on_unreachable", "on_owner_loss", "durable", "strict", "usage",
			"max_wait", "fair_by", "protect", "redis_keys", "block_for", "pausable",
		},
	}
	limitGrammar = grammar{
		name: "limit",
		fields: []string{
			"name", "unit", "rate", "burst", "quota", "zone", "starts", "overage", "notify", "in_flight", "algorithm",
			"max_wait", "max_queue", "when", "shadow", "consistency", "sample", "on_unreachable", "on_owner_loss",
			"durable", "credits", "notify_below",
		},
	}
	planGrammar      = grammar{name: "plan", fields: []string{"limits", "unlimited", "share", "keep_back"}}
	attributeGrammar = grammar{name: "attribute", fields: []string{"ipv4", "ipv6", "hash"}}
)

// mapping holds the values of a YAML mapping's known fields, by name.
type mapping struct {
	node   *yaml.Node
	values map[string]*yaml.Node
	// suggested holds the quoted names that were suggested for misspelled fields. These fields are
	// not also reported as missing.
	suggested []string
}

// mapping reads the fields of a mapping, and reports unknown and duplicate ones. It returns nil if
// n is not a mapping.
func (r *reader) mapping(n *yaml.Node, where string, g grammar) *mapping {
	if !r.expect(n, yaml.MappingNode, where, "fields: "+strings.Join(g.fields, ", ")) {
		return nil
	}
	m := &mapping{node: n, values: map[string]*yaml.Node{}}
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if !r.expectName(name, where) {
			continue
		}
		if line := lines[name.Value]; line > 0 {
			r.errorf(name, "%sfield %s appears twice, first at line %d: remove one", where, quoted(name.Value), line)
			continue
		}
		lines[name.Value] = name.Line
		if slices.Contains(g.fields, name.Value) {
			m.values[name.Value] = value
			r.recordWord(name, g.name+"."+name.Value, name.Value)
			continue
		}
		near := nearest(name.Value, g.fields)
		first, rest, two := strings.Cut(name.Value, " ")
		switch {
		case two && isNull(value) && slices.Contains(g.fields, first):
			r.errorf(name, "%smissing colon after %s: write %s: %s", where, first, first, shortened(rest))
			near = []string{strconv.Quote(first)}
		case len(near) > 0:
			r.errorf(name, "%sunknown field %s: did you mean %s?", where, quoted(name.Value), strings.Join(near, " or "))
		default:
			r.errorf(name, "%sunknown field %s: want %s", where, quoted(name.Value), listed(g.fields))
		}
		m.suggested = append(m.suggested, near...)
	}
	return m
}

// required returns a field's value, or reports it as missing and returns nil. want describes a
// valid value.
func (r *reader) required(m *mapping, where, field, want string) *yaml.Node {
	v := m.values[field]
	if v == nil && !slices.Contains(m.suggested, strconv.Quote(field)) {
		r.errorf(m.node, "%sfield %q is missing: want %s", where, field, want)
	}
	return v
}

// expect reports whether n is a non-null node of the given kind, and records an error if not. want
// describes a valid value.
func (r *reader) expect(n *yaml.Node, kind yaml.Kind, where, want string) bool {
	switch {
	case n.Kind == kind && !isNull(n):
		return true
	case n.Kind == yaml.AliasNode: // already reported by rejectIndirection
	case isNull(n):
		r.errorf(n, "%sno value: want %s", where, want)
	default:
		r.errorf(n, "%sfound %s: want %s", where, nodeKindNames[n.Kind], want)
	}
	return false
}

var nodeKindNames = map[yaml.Kind]string{
	yaml.MappingNode:  "a mapping",
	yaml.SequenceNode: "a list",
	yaml.ScalarNode:   "a single value",
}

// expectName reports whether n is a YAML string, and records an error if not.
func (r *reader) expectName(n *yaml.Node, where string) bool {
	if n.ShortTag() == "!!merge" {
		r.errorf(n, "%smerge keys (<<) are not supported: repeat the fields", where)
		return false
	}
	if !r.expect(n, yaml.ScalarNode, where, "a name") {
		return false
	}
	if n.ShortTag() != "!!str" {
		r.errorf(n, "%s%s is not a string: put it in quotes to use it as a name", where, quoted(n.Value))
		return false
	}
	return true
}
