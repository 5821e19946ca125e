package envoyimport

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// A parser builds the descriptor tree of each domain, and collects problems and notes. In its
// methods, where is the prefix for messages.
type parser struct {
	file     string
	problems []policy.Problem
	notes    []Note
	domains  []*domain
	count    int // descriptors parsed so far
	seen     map[treePosition]*descriptor
	charged  []charge
	sawEnvoy bool // whether the input included Envoy's own configuration
}

// A treePosition identifies a descriptor in the tree, to detect duplicates.
type treePosition struct {
	level      *[]*descriptor
	key, value string
}

type domain struct {
	name  string
	level []*descriptor
}

func (r *parser) errorf(n *yaml.Node, format string, args ...any) {
	r.errorfAt(n.Line, n.Column, format, args...)
}

func (r *parser) errorfAt(line, column int, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.problems = append(r.problems, policy.Problem{File: r.file, Line: line, Column: column, Text: text})
}

func (r *parser) note(n *yaml.Node, changesDecisions bool, field, text string) {
	r.notes = append(r.notes, Note{r.file, n.Line, field, text, changesDecisions})
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// resolved returns the target of an alias, or n itself.
func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

var kinds = map[yaml.Kind]string{
	yaml.MappingNode: "a mapping", yaml.SequenceNode: "a list", yaml.ScalarNode: "a single value",
}

// expectKind reports whether n is a non-null node of the given kind, and records a problem if not.
func (r *parser) expectKind(n *yaml.Node, kind yaml.Kind, where, want string) bool {
	switch {
	case n.Kind == kind && !isNull(n):
		return true
	case isNull(n):
		r.errorf(n, "%sempty: want %s", where, want)
	default:
		r.errorf(n, "%sgot %s, want %s", where, kinds[n.Kind], want)
	}
	return false
}

// A field is a key and its value in a mapping. Both are nil if the field is absent.
type field struct{ key, value *yaml.Node }

// mapping returns the fields of n, including merged ones, or nil if n is not a mapping. A field
// that belongs at another level gets a note instead of an error, because Envoy's service ignores
// it.
func (r *parser) mapping(n *yaml.Node, where string, known []string) map[string]field {
	if !r.expectKind(n, yaml.MappingNode, where, "fields: "+strings.Join(known, ", ")) {
		return nil
	}
	fields := map[string]field{}
	r.collectFields(n, where, known, fields, 0)
	return fields
}

// maxMerges is the maximum nesting depth of merge keys.
const maxMerges = 8

// collectFields adds the fields of n to fields, and then those of the mappings merged into n. The
// first value wins.
func (r *parser) collectFields(n *yaml.Node, where string, known []string, fields map[string]field, depth int) {
	var merged []*yaml.Node
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := resolved(n.Content[i]), resolved(n.Content[i+1])
		switch {
		case name.ShortTag() == "!!merge":
			merged = append(merged, value)
			continue
		case !r.expectKind(name, yaml.ScalarNode, where, "the name of a field"):
			continue
		case lines[name.Value] > 0:
			r.errorf(name, "%sduplicate field %s, first defined at line %d: remove one",
				where, quoted(name.Value), lines[name.Value])
			continue
		}
		lines[name.Value] = name.Line
		if slices.Contains(known, name.Value) {
			if _, own := fields[name.Value]; !own {
				fields[name.Value] = field{name, value}
			}
			continue
		}
		switch near := yamltext.Suggestion(name.Value, known); {
		case slices.Contains(allFields, name.Value):
			r.note(name, false, name.Value, "Envoy's service ignores this field at this level: move or remove it")
		case near != "":
			r.errorf(name, "%sunknown field %s: did you mean %q?", where, quoted(name.Value), near)
		default:
			r.errorf(name, "%sunknown field %s: want %s", where, quoted(name.Value), strings.Join(known, ", "))
		}
	}
	for _, m := range merged {
		all := []*yaml.Node{m}
		if m.Kind == yaml.SequenceNode {
			all = m.Content
		}
		for _, item := range all {
			item = resolved(item)
			if depth == maxMerges {
				r.errorf(item, "%smerge keys are nested more than %d deep: write the fields out", where, maxMerges)
			} else if r.expectKind(item, yaml.MappingNode, where+"<<: ", "a mapping to merge") {
				r.collectFields(item, where, known, fields, depth+1)
			}
		}
	}
}

// text returns a scalar as written, or "" if the field is absent or null.
func (r *parser) text(f field, where string) string {
	if f.value == nil || isNull(f.value) || !r.expectKind(f.value, yaml.ScalarNode, where, "a single value") {
		return ""
	}
	return f.value.Value
}

// boolean parses true or false. An absent or null field is false.
func (r *parser) boolean(f field, where string) (value bool) {
	if f.value == nil || isNull(f.value) || !r.expectKind(f.value, yaml.ScalarNode, where, "true or false") {
		return false
	}
	if f.value.Decode(&value) != nil {
		r.errorf(f.value, "%s%s: want true or false", where, quoted(f.value.Value))
	}
	return value
}

// quoted is short for yamltext.Quote.
func quoted(text string) string { return yamltext.Quote(text) }
