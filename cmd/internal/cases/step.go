package cases

import (
	"maps"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket/policy"
)

var stepFields = []string{"at", "policy", "key", "attributes", "cost", "costs", "times", "every", "expect"}

// step parses a step. prev is the time of the previous step's last request, and attributes are
// those of the case.
func (r *parser) step(n *yaml.Node, where string, start, prev time.Time, attributes map[string]string) Step {
	s := Step{Line: n.Line, At: prev, Times: 1, Request: policy.Request{Attributes: attributes}}
	var every, expect *yaml.Node
	r.mapping(n, where, stepFields, []string{"expect"}, func(name string, _, v *yaml.Node) {
		prefix := where + name + ": "
		switch name {
		case "at":
			s.At = r.stepTime(v, prefix, start, prev)
		case "policy":
			s.Request.Policy = r.text(v, prefix, "a policy name, or omit the field")
		case "key":
			s.Request.Key = r.text(v, prefix, "a key, or omit the field")
		case "attributes":
			s.Request.Attributes = maps.Clone(attributes)
			own := r.stringMap(v, prefix, "attributes, such as {user: ann}")
			if s.Request.Attributes == nil {
				s.Request.Attributes = own
			}
			maps.Copy(s.Request.Attributes, own)
		case "cost":
			s.Request.Cost = r.count(v, prefix, 0)
			s.Request.CheckOnly = s.Request.Cost == 0
		case "costs":
			s.Request.Costs = r.costs(v, prefix)
		case "times":
			if s.Times = r.count(v, prefix, 1); s.Times > MaxTimes {
				r.errorf(v, "%s%d, want at most %d", prefix, s.Times, MaxTimes)
			}
		case "every":
			every, s.Every = v, r.duration(v, prefix)
		case "expect":
			expect = v
		}
	})
	if every != nil {
		switch last, ok := s.last(); {
		case s.Times == 1:
			r.errorf(every, "%severy: the step sends only one request: set times", where)
		case !ok || yearProblem(last) != "":
			r.errorf(every, "%severy: the last of %d times would be after the year 2200", where, s.Times)
			s.Every = 0
		}
	}
	if expect != nil {
		s.Expect = r.expectation(expect, where+"expect: ", s.Times)
	}
	return s
}

// stepTime parses the time of a step, which is an offset from start or a timestamp.
func (r *parser) stepTime(n *yaml.Node, where string, start, prev time.Time) time.Time {
	const want = wantDuration + " since the start, or " + wantTimestamp
	if !r.expectKind(n, yaml.ScalarNode, where, want) {
		return prev
	}
	at, err := time.Parse(time.RFC3339Nano, n.Value)
	if err != nil {
		d, ok := parseDuration(n.Value)
		if !ok {
			r.errorf(n, "%s%s, want %s", where, quoted(n.Value), want)
			return prev
		}
		at = start.Add(d)
	}
	switch problem := yearProblem(at); {
	case problem != "":
		r.errorf(n, "%s%s", where, problem)
		return prev
	case at.Before(prev):
		r.errorf(n, "%s%v earlier than the previous step or the start: time cannot go backwards",
			where, prev.Sub(at))
		return prev
	}
	return at
}
