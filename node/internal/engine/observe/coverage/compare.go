package coverage

import (
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Attributes that Envoy's service and the LLM proxy set.
const (
	domain     = "domain"
	descriptor = "descriptor"
	genericKey = "generic_key"
	upstream   = "upstream"
)

// A Cause is the main reason why a request does not match a policy. Its values are sent between nodes.
type Cause string

// The causes.
const (
	withQuery     Cause = "query" // the path would match without its query
	otherHost     Cause = "host"
	otherValue    Cause = "value" // of an attribute that varies between requests
	lacking       Cause = "absent"
	otherOrder    Cause = "order"    // of the descriptor's keys
	otherConstant Cause = "constant" // a value in Envoy's configuration
	otherKeys     Cause = "keys"
	unknownDomain Cause = "domain" // no policy has it
)

// distances rank the policies for a request. A policy that expects the request's shape is nearer than
// one that does not, so that traffic for which no limit is meant is not blamed on an unrelated policy.
var distances = map[Cause]int{
	withQuery: 2, otherHost: 6, otherValue: 8, lacking: 10,
	otherOrder: 30, otherConstant: 32, otherKeys: 34, unknownDomain: 36,
}

// A Difference describes how far a request is from a policy.
type Difference struct {
	Policy    string
	Cause     Cause  // "" if the request passes all tests of the policy's when
	Attribute string // that Cause is about
	Distance  int    // the sum over all attributes
}

// compare returns the difference between a request and a policy, and the number of tests that fail.
func (w *Watcher) compare(p *policy.Policy, req *policy.Request) (d Difference, failed int) {
	d.Policy = p.Name
	for name := range p.When {
		cause := w.causeOf(p, name, req)
		if cause == "" {
			continue
		}
		failed++
		d.Distance += distances[cause]
		if distances[cause] > distances[d.Cause] || (cause == d.Cause && name < d.Attribute) {
			d.Cause, d.Attribute = cause, name
		}
	}
	return d, failed
}

// causeOf returns why a request fails the policy's test of an attribute, or "" if it passes.
func (w *Watcher) causeOf(p *policy.Policy, name string, req *policy.Request) Cause {
	value := req.Attribute(name)
	switch {
	case value == "" && p.When[name].Absent:
		return ""
	case value == "":
		return lacking
	case w.accepts(p, name, value):
		if name == "host" {
			w.note(knownHost, true)
		}
		return ""
	case name == "host":
		return otherHost
	}
	if path, _, found := strings.Cut(value, "?"); found && value[0] == '/' && w.accepts(p, name, path) {
		return withQuery
	}
	switch {
	case !isDescriptor(req):
		return otherValue
	case name == domain && !w.domains[value]:
		return unknownDomain
	case name == domain, strings.HasPrefix(name, genericKey), strings.HasPrefix(name, "header_match"):
		return otherConstant
	case name != descriptor:
		return otherValue
	case slices.ContainsFunc(p.When[name].OneOf, func(keys string) bool { return hasOnly(req, keys) }):
		return otherOrder
	}
	return otherKeys
}

// accepts reports whether a value passes the policy's test of an attribute.
func (w *Watcher) accepts(p *policy.Policy, name, value string) bool {
	defer clear(w.probe)
	w.probe[name] = value
	return p.CouldMatch(&policy.Request{Attributes: w.probe})
}

func isDescriptor(req *policy.Request) bool {
	return req.SkipMissing && req.Attributes[descriptor] != ""
}

// hasOnly reports whether a descriptor has exactly the comma-separated keys, in any order.
func hasOnly(req *policy.Request, keys string) bool {
	for key := range strings.SplitSeq(keys, ",") {
		if req.Attributes[key] == "" {
			return false
		}
	}
	return len(keys) == len(req.Attributes[descriptor])
}

// isForOtherListener reports whether a policy needs an attribute that the request's listener never sets.
func isForOtherListener(p *policy.Policy, req *policy.Request) bool {
	lacks := func(name string) bool {
		test, tested := p.When[name]
		return tested && !test.Absent && req.Attributes[name] == ""
	}
	if _, isForProxy := p.When[upstream]; !isForProxy && req.Attributes[upstream] != "" {
		return lacks("host") || lacks("method") || lacks(descriptor)
	}
	return lacks(upstream) || lacks(descriptor)
}
