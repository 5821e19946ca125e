package envoyimport

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
)

// A File is one input file.
type File struct {
	// Name is used in messages and comments only.
	Name string
	Text []byte
}

// A Result is the output of Import.
type Result struct {
	// Policies is a policy file that a node accepts.
	Policies []byte
	// Notes describes what could not be converted.
	Notes []Note
}

// ErrTooLong is wrapped by Import's error if the result exceeds the maximum size of a policy file.
var ErrTooLong = errors.New("the policies are too long")

// Import returns policies that decide as Envoy's service does with the given files. Several files
// may share a domain. Files with Envoy's own configuration identify the costs that are charged
// after the response.
//
// Parsing is strict: unknown fields are errors, as is anything that the service rejects. The error
// is a *policy.ParseError with the line and column of every problem, or wraps ErrTooLong.
func Import(files []File) (*Result, error) {
	r := parser{seen: map[treePosition]*descriptor{}}
	names := make([]string, len(files))
	for i, f := range files {
		r.file, names[i] = f.Name, sanitize(f.Name, true)
		problems, notes := len(r.problems), len(r.notes)
		for _, n := range r.configurations(f.Text) {
			r.root(n)
		}
		slices.SortStableFunc(r.problems[problems:], func(a, b policy.Problem) int {
			return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
		})
		slices.SortStableFunc(r.notes[notes:], func(a, b Note) int { return cmp.Compare(a.Line, b.Line) })
	}
	if r.sawEnvoy && len(r.domains) == 0 && len(r.problems) == 0 {
		r.errorfAt(1, 1, "found only Envoy's own configuration: "+
			"also import the rate limit service's, which has domain and descriptors")
	}
	if len(r.problems) > 0 {
		return nil, &policy.ParseError{Problems: r.problems}
	}
	var all []rule
	for _, d := range r.domains {
		for _, one := range rules(d.name, nil, d.level) {
			if one.isUnreachable() { // a node would refuse its policy
				r.notes = append(r.notes, unreachableNote(one.last()))
				continue
			}
			all = append(all, one)
		}
	}
	for i := range all {
		all[i].after = slices.ContainsFunc(r.charged, func(c charge) bool { return c.matches(all[i].path) })
	}
	head := "Policies for Envoy's descriptors, imported from " + strings.Join(names, ", ") + ".\n" +
		"Each is one rule of Envoy's rate limit service, and matches descriptors with exactly its entries.\n" +
		"If the values of a key are secrets, declare it: attributes: {api_key: {hash: true}}"
	tooMany := assignNames(all)
	text, err := write(head, all)
	if err != nil {
		return nil, err
	}
	if len(text) > policy.MaxTextBytes {
		return nil, fmt.Errorf("%w: %d bytes, want at most %d: import fewer files, or write patterns for many values",
			ErrTooLong, len(text), policy.MaxTextBytes)
	}
	set, err := policy.Parse("the policies", text)
	if err == nil {
		err = review.File("the policies", set).Err()
	}
	if err != nil {
		return nil, fmt.Errorf("the imported policies are invalid, which is a bug in the importer: %w", err)
	}
	return &Result{Policies: text, Notes: append(r.notes, tooMany...)}, nil
}
