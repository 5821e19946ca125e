package cases

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
)

var (
	fileFields = []string{"policies", "start", "cases"}
	caseFields = []string{"name", "start", "attributes", "steps"}
)

// Parse parses a test file in the format that the package comment describes. name is the file name.
// Parsing is strict: unknown or duplicate fields, anchors, aliases, tags and merge keys are errors.
//
// The error is a *ParseError that lists all problems with line and column. For invalid YAML, it has
// only the first syntax error. Policy names are not checked until the cases run.
func Parse(name string, text []byte) (*File, error) {
	r := &parser{file: name}
	f := &File{Name: name}
	if n := r.document(text); n != nil {
		r.root(n, f)
	}
	if len(r.err.Problems) > 0 {
		r.err.sort()
		return nil, &r.err
	}
	return f, nil
}

// root parses the top-level mapping into f.
func (r *parser) root(n *yaml.Node, f *File) {
	start := defaultStart
	var list *yaml.Node
	r.mapping(n, "", fileFields, []string{"policies", "cases"}, func(name string, _, v *yaml.Node) {
		switch name {
		case "policies":
			if r.expectKind(v, yaml.ScalarNode, "policies: ", "a policy file, such as limits.yaml") {
				f.Policies = v.Value
				f.At = policy.Problem{File: r.file, Line: v.Line, Column: v.Column}
			}
			if f.Policies == "" && !isNull(v) && v.Kind == yaml.ScalarNode {
				r.errorf(v, "policies: empty: want a policy file, such as limits.yaml")
			}
		case "start":
			start = r.timestamp(v, "start: ")
		case "cases":
			list = v
		}
	})
	if list == nil || !r.expectKind(list, yaml.SequenceNode, "cases: ", "a list of cases, each with name and steps") {
		return
	}
	if len(list.Content) == 0 {
		r.errorf(list, "cases: none, want at least one")
	}
	lines := map[string]int{}
	for i, v := range list.Content {
		c := r.testCase(v, i+1, start)
		if line, dup := lines[c.Name]; dup && c.Name != "" {
			r.errorf(v, "duplicate case %s, first defined at line %d: rename one", quoted(c.Name), line)
		}
		lines[c.Name] = v.Line
		f.Cases = append(f.Cases, c)
	}
}

// testCase parses a case. number is its 1-based position in the file.
func (r *parser) testCase(n *yaml.Node, number int, start time.Time) Case {
	c := Case{Line: n.Line, Start: start}
	where := fmt.Sprintf("case %s: ", caseLabel(n, number))
	var steps, startAt *yaml.Node
	var attributes map[string]string
	r.mapping(n, where, caseFields, []string{"name", "steps"}, func(name string, _, v *yaml.Node) {
		switch name {
		case "name":
			c.Name = r.caseName(v, where+"name: ")
		case "start":
			startAt = v
		case "attributes":
			attributes = r.stringMap(v, where+"attributes: ", "attributes, such as {user: ann}")
		case "steps":
			steps = v
		}
	})
	if startAt != nil {
		c.Start = r.timestamp(startAt, where+"start: ")
	}
	const wantSteps = "a list of steps, such as [{attributes: {user: ann}, expect: {allowed: true}}]"
	if steps == nil || !r.expectKind(steps, yaml.SequenceNode, where+"steps: ", wantSteps) {
		return c
	}
	if len(steps.Content) == 0 {
		r.errorf(steps, "%ssteps: none, want at least one", where)
	}
	for i, v := range steps.Content {
		prev := c.Start
		if i > 0 {
			prev, _ = c.Steps[i-1].last()
		}
		c.Steps = append(c.Steps, r.step(v, fmt.Sprintf("%sstep %d: ", where, i+1), c.Start, prev, attributes))
	}
	return c
}

// caseLabel identifies a case in messages: by its name if it has one, and otherwise by its number.
func caseLabel(n *yaml.Node, number int) string {
	if n.Kind == yaml.MappingNode {
		for i := 0; i+1 < len(n.Content); i += 2 {
			name := n.Content[i+1]
			if n.Content[i].Value == "name" && name.Kind == yaml.ScalarNode && name.Value != "" {
				return quoted(name.Value)
			}
		}
	}
	return strconv.Itoa(number)
}

// caseName parses the name of a case.
func (r *parser) caseName(n *yaml.Node, where string) string {
	if !r.expectKind(n, yaml.ScalarNode, where, "a one-line description of the test") {
		return ""
	}
	for i, c := range n.Value {
		if !strconv.IsPrint(c) {
			r.errorf(n, "%s%s has %q at byte %d: want one line of text", where, quoted(n.Value), c, i+1)
			return ""
		}
	}
	if n.Value == "" {
		r.errorf(n, "%sempty: want a one-line description of the test", where)
	}
	return n.Value
}

// ErrInvalid is wrapped by every error about the contents of a test file.
var ErrInvalid = errors.New("invalid cases")

// A ParseError lists all problems of a test file, in source order. It wraps ErrInvalid.
type ParseError struct{ Problems []policy.Problem }

// Error returns one line for each problem.
func (e *ParseError) Error() string {
	all := make([]string, len(e.Problems))
	for i, p := range e.Problems {
		all[i] = p.String()
	}
	return strings.Join(all, "\n")
}

// Unwrap returns ErrInvalid.
func (e *ParseError) Unwrap() error { return ErrInvalid }

func (e *ParseError) sort() {
	slices.SortStableFunc(e.Problems, func(a, b policy.Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
}
