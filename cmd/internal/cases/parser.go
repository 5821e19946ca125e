package cases

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
)

// A parser collects the problems of one test file. After a problem, its methods return a
// placeholder value so that parsing can continue. Their where parameter is the prefix for messages,
// and want describes the expected value.
type parser struct {
	file string
	err  ParseError
}

func (r *parser) errorf(n *yaml.Node, format string, args ...any) {
	r.errorfAt(n.Line, n.Column, format, args...)
}

func (r *parser) errorfAt(line, column int, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.err.Problems = append(r.err.Problems, policy.Problem{File: r.file, Line: line, Column: column, Text: text})
}

// document returns the root of the single YAML document in text, or nil after an error.
func (r *parser) document(text []byte) *yaml.Node {
	if len(text) > MaxTextBytes {
		r.errorfAt(1, 1, "the file has %d bytes, want at most %d", len(text), MaxTextBytes)
		return nil
	}
	text, err := yamltext.Plain(text)
	var documents []*yaml.Node
	if err == nil {
		documents, err = yamltext.Documents(text)
	}
	switch syntaxErr, ok := errors.AsType[*yamltext.Error](err); {
	case ok:
		r.errorfAt(syntaxErr.Line, syntaxErr.Column, "%s", syntaxErr.Text)
		return nil
	case len(documents) == 0 || isNull(documents[0].Content[0]):
		r.errorfAt(1, 1, "the file is empty: want policies and cases")
		return nil
	case len(documents) > 1:
		r.errorf(documents[1], "a second document starts here: want one")
	}
	r.rejectIndirection(documents[0].Content[0])
	if len(r.err.Problems) > 0 {
		return nil
	}
	return documents[0].Content[0]
}

// rejectIndirection reports aliases, anchors and tags, which policy files do not allow either.
func (r *parser) rejectIndirection(n *yaml.Node) {
	switch {
	case n.Kind == yaml.AliasNode:
		r.errorf(n, "aliases (*%s) are not supported: write the value out", n.Value)
		return
	case n.Anchor != "":
		r.errorf(n, "anchors (&%s) are not supported: write the value out where it is needed", n.Anchor)
	case n.Style&yaml.TaggedStyle != 0:
		r.errorf(n, "tags (%s) are not supported: remove the tag", n.Tag)
	}
	for _, c := range n.Content {
		r.rejectIndirection(c)
	}
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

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

// mapping calls field for each known field of n, and records unknown, duplicate and missing fields.
// It reports whether n is a mapping.
func (r *parser) mapping(n *yaml.Node, where string, known, required []string,
	field func(name string, at, value *yaml.Node)) bool {
	if !r.expectKind(n, yaml.MappingNode, where, "fields: "+strings.Join(known, ", ")) {
		return false
	}
	seen, suggested := map[string]int{}, map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		if !r.expectName(name, where) {
			continue
		}
		if line, dup := seen[name.Value]; dup {
			r.errorf(name, "%sduplicate field %s, first defined at line %d: remove one", where, quoted(name.Value), line)
			continue
		}
		seen[name.Value] = name.Line
		if slices.Contains(known, name.Value) {
			field(name.Value, name, value)
			continue
		}
		near := yamltext.Suggestion(name.Value, known)
		suggested[near] = true
		if near != "" {
			r.errorf(name, "%sunknown field %s: did you mean %q?", where, quoted(name.Value), near)
		} else {
			r.errorf(name, "%sunknown field %s: want %s", where, quoted(name.Value), strings.Join(known, ", "))
		}
	}
	for _, name := range required {
		if _, ok := seen[name]; !ok && !suggested[name] {
			r.errorf(n, "%sfield %q is missing", where, name)
		}
	}
	return true
}

// expectName reports whether the mapping key n is a string, and records a problem if not.
func (r *parser) expectName(n *yaml.Node, where string) bool {
	switch {
	case n.ShortTag() == "!!merge":
		r.errorf(n, "%smerge keys (<<) are not supported: write the fields out", where)
		return false
	case !r.expectKind(n, yaml.ScalarNode, where, "a name"):
		return false
	case n.ShortTag() != "!!str":
		r.errorf(n, "%s%s is not a string: quote it to use it as a name", where, quoted(n.Value))
		return false
	}
	return true
}

// quoted is short for yamltext.Quote.
func quoted(text string) string { return yamltext.Quote(text) }
