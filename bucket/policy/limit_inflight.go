package policy

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// A concurrency limit (in_flight) caps the number of requests in flight. Each reservation takes one
// slot, whatever its cost, and frees the slot when it ends.

// inFlightField is the field that declares a concurrency limit, and that limit's key in a limit
// map.
const inFlightField = "in_flight"

// inFlightUnit is the pseudo-unit of concurrency limits. It cannot collide with a real unit, whose
// name has no spaces.
const inFlightUnit = "requests in flight"

// InFlight returns the part of the variant with its enforced concurrency limits, or nil if it has
// none. The part also contains the concurrency limits of other variants: see Lacks. A request costs
// each limit 1. The part has its own key space.
func (p *Policy) InFlight() *Policy { return p.enforcedSlots }

// ShadowedInFlight is like InFlight for concurrency limits in shadow mode. The part has its own key
// space.
func (p *Policy) ShadowedInFlight() *Policy { return p.shadowSlots }

// lackingAll returns an InFlight part in which every limit of union is a placeholder (see Lacks).
func (p *Policy) lackingAll(union []Limit) *Policy {
	v := *p
	v.Limits = union
	v.kind = inFlightPart
	v.hasQueue = false
	v.lacks = slices.Repeat([]bool{true}, len(union))
	v.compileLimits()
	return &v
}

// LackedInFlight returns the concurrency limits of the other variants, if this one has enforced
// limits but no concurrency limit, and nil otherwise. The result Lacks them all. Pass it to
// StoredInFlight, because a stored override may still set them.
func (p *Policy) LackedInFlight() *Policy { return p.noSlots }

// CountsInFlight reports whether the request falls under a concurrency limit, in the policies that
// it names or matches or in those linked by With. Such a request must be reserved and settled,
// because a plain check takes no slot.
func (s *Set) CountsInFlight(req *Request) bool {
	if s == nil || s.inFlight == nil {
		return false
	}
	if req.Policy != "" {
		return s.inFlight[req.Policy]
	}
	if keys := s.APIKeys(); keys != nil && req.User == nil && req.Attributes[keys.Attribute] != "" {
		return true // which policies match depends on the key's owner
	}
	var buf [8]*Policy
	matching, _ := s.Match(req, buf[:0]) // an error is reported when the request is decided
	return slices.ContainsFunc(matching, func(p *Policy) bool { return s.inFlight[p.Name] })
}

// findInFlight fills in s.inFlight. All policies must already be prepared.
func (s *Set) findInFlight() {
	has := func(p *Policy) bool { return len(p.union(inFlightPart))+len(p.union(shadowInFlightPart)) > 0 }
	linkedHas := func(name string) bool { return s.byName[name] != nil && has(s.byName[name]) }
	for _, p := range s.sorted {
		if has(p) || slices.ContainsFunc(p.with, linkedHas) {
			if s.inFlight == nil {
				s.inFlight = make(map[string]bool)
			}
			s.inFlight[p.Name] = true
		}
	}
}

// rateOnlyFields are the limit fields that a concurrency limit cannot have.
var rateOnlyFields = []string{
	"rate", "burst", "quota", "zone", "starts", "overage", "algorithm", "max_wait", "max_queue", "sample",
	"on_owner_loss", "durable", notifyField,
}

// inFlight reads a concurrency limit. It does not inherit on_owner_loss and durable from the
// policy, because slots do not survive a failure.
func (r *reader) inFlight(m *mapping, where string, l *Limit, b *behaviour) {
	for _, name := range rateOnlyFields {
		if v := m.values[name]; v != nil {
			r.errorf(v, "%s%s cannot be combined with in_flight, which limits concurrent requests: remove it", where, name)
		}
	}
	if v := m.values["unit"]; v != nil && unitOf(l.Unit) != Requests {
		r.errorf(v, "%sin_flight counts requests, not %s: remove the unit", where, quoted(l.Unit))
	}
	v := m.values[inFlightField]
	if !r.expect(v, yaml.ScalarNode, where+"in_flight: ", "the maximum number of concurrent requests, such as 50") {
		return
	}
	n, err := ParseCount(v.Value)
	if err != nil {
		r.reportNumber(v, where+"in_flight: ", err)
	}
	l.InFlight = true
	l.Unit = ""
	l.Limit = bucket.Limit{Burst: n}
	b.onOwnerLoss, b.durable = 0, false
}

// inFlightProblem describes what is wrong with a concurrency limit, or returns "".
func (l *Limit) inFlightProblem() string {
	switch {
	case !l.InFlight:
	case l.Consistency == Strict:
		return "in_flight can't be strict: move it to a separate policy, and link the two using with"
	case unitOf(l.Unit) != Requests:
		return fmt.Sprintf("in_flight counts requests, not %s", quoted(l.Unit))
	case l.Limit != bucket.Limit{Burst: l.Burst}:
		return "an in_flight limit has only a burst, which is the maximum number of concurrent requests"
	}
	return ""
}

// countedUnit returns the limit's unit, which is inFlightUnit for a concurrency limit.
func (l *Limit) countedUnit() string {
	if l.InFlight {
		return inFlightUnit
	}
	return unitOf(l.Unit)
}
