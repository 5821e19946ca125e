package cases

import (
	"fmt"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// An Expectation describes the expected result of a step. The zero value matches any decision.
type Expectation struct {
	// If Counted is set, exactly Allowed requests must be allowed.
	Counted bool
	Allowed int64
	// Refused, if not empty, expects the request to be rejected with an error that contains it.
	Refused string
	wants   []want // expected fields of the last decision
}

// A want is the expected value of one field of a decision.
type want struct {
	field *field
	value any
}

// A field is a property of a decision that a test can check.
type field struct {
	name string
	read func(r *parser, n *yaml.Node, where string) any
	get  func(d *policy.Decision) any
}

func readName(r *parser, n *yaml.Node, where string) any { return r.text(n, where, "a name") }

func readCount(r *parser, n *yaml.Node, where string) any { return r.count(n, where, 0) }

func readDuration(r *parser, n *yaml.Node, where string) any { return r.duration(n, where) }

func readBool(r *parser, n *yaml.Node, where string) any { return r.boolean(n, where) }

func readDecidedBy(r *parser, n *yaml.Node, where string) any { return r.enum(n, where, deciders()) }

// deciders returns the valid values of decided_by.
func deciders() (names []string) {
	for d := policy.Unknown + 1; d.String() != policy.Unknown.String(); d++ {
		names = append(names, d.String())
	}
	return names
}

var fields = []field{
	{"policy", readName, func(d *policy.Decision) any { return d.Policy }},
	{"limit", readName, func(d *policy.Decision) any { return d.LimitName }},
	{"remaining", readCount, func(d *policy.Decision) any { return d.Remaining }},
	{"retry_after", readDuration, func(d *policy.Decision) any { return retryAfter(d) }},
	{"reset_after", readDuration, func(d *policy.Decision) any { return d.ResetAfter }},
	{"wait", readDuration, func(d *policy.Decision) any { return d.Wait() }},
	{"never", readBool, func(d *policy.Decision) any { return d.Never }},
	{"overage", readBool, func(d *policy.Decision) any { return d.Overage }},
	{"shadow_denied", readBool, func(d *policy.Decision) any { return d.ShadowDenied }},
	{"decided_by", readDecidedBy, func(d *policy.Decision) any { return d.DecidedBy.String() }},
}

// retryAfter returns 0 for an allowed request, as the JSON API does.
func retryAfter(d *policy.Decision) time.Duration {
	if d.Allowed {
		return 0
	}
	return d.RetryAfter
}

var expectFields = append([]string{"allowed", "refused"}, fieldNames()...)

func fieldNames() (names []string) {
	for _, f := range fields {
		names = append(names, f.name)
	}
	return names
}

// expectation parses the expectation of a step that sends times requests.
func (r *parser) expectation(n *yaml.Node, where string, times int64) (e Expectation) {
	var refused *yaml.Node
	others := 0
	r.mapping(n, where, expectFields, nil, func(name string, _, v *yaml.Node) {
		prefix := where + name + ": "
		switch name {
		case "refused":
			refused = v
			e.Refused = r.text(v, prefix, "part of the error message, such as absent")
			return
		case "allowed":
			e.Counted, e.Allowed = true, r.allowed(v, prefix, times)
		}
		others++
		for i := range fields {
			if f := &fields[i]; f.name == name {
				e.wants = append(e.wants, want{f, f.read(r, v, prefix)})
			}
		}
	})
	switch {
	case refused != nil && others > 0:
		r.errorf(refused, "%srefused and other fields are mutually exclusive", where)
	case n.Kind == yaml.MappingNode && len(n.Content) == 0:
		r.errorf(n, "%sempty: want at least one of %s", where, strings.Join(expectFields, ", "))
	}
	return e
}

// allowed parses the expected number of allowed requests, out of times.
func (r *parser) allowed(n *yaml.Node, where string, times int64) int64 {
	if !r.expectKind(n, yaml.ScalarNode, where, "true, false, or a count") {
		return 0
	}
	if n.ShortTag() == "!!bool" {
		if r.boolean(n, where) {
			return times
		}
		return 0
	}
	count, err := policy.ParseCount(n.Value)
	if err != nil {
		r.errorf(n, "%s%s, want true, false, or a count", where, quoted(n.Value))
	} else if count > times {
		r.errorf(n, "%s%d, but the step sends only %d requests", where, count, times)
	}
	return count
}

// mismatches describes how the outcome of a step differs from e.
func (e *Expectation) mismatches(o *Outcome) (diffs []string) {
	switch {
	case o.Refused != "" && e.Refused == "":
		return []string{"refused: " + o.Refused}
	case o.Refused != "" && !strings.Contains(o.Refused, e.Refused):
		return []string{fmt.Sprintf("refused, but the error does not contain %s: %s", quoted(e.Refused), o.Refused)}
	case o.Refused != "":
		return nil
	case e.Refused != "":
		diffs = append(diffs, "the request was decided, want it refused")
	case e.Counted && o.Allowed != e.Allowed && o.Times == 1:
		diffs = append(diffs, fmt.Sprintf("allowed is %v, want %v", o.Allowed == 1, e.Allowed == 1))
	case e.Counted && o.Allowed != e.Allowed:
		diffs = append(diffs, fmt.Sprintf("%d of %d are allowed, want %d", o.Allowed, o.Times, e.Allowed))
	}
	for _, w := range e.wants {
		if got := w.field.get(&o.Last); got != w.value {
			diffs = append(diffs, fmt.Sprintf("%s is %v, want %v", w.field.name, displayValue(got), displayValue(w.value)))
		}
	}
	return diffs
}

func displayValue(value any) any {
	if value == "" {
		return "empty"
	}
	return value
}
