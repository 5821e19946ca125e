package policy

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/drossel-dev/drossel/bucket"
)

// A limit in flight says how many requests may be under way at once. Each reservation takes one, whatever the request costs, and gives it back when it
// ends. Such limits have buckets of their own, so that the rates beside them can be leased.

// inFlightField is the field that makes a limit one in flight, and its name in a map.
const inFlightField = "in_flight"

// inFlightUnit is what limits in flight count, for code that compares units. No other unit has a space in its name.
const inFlightUnit = "requests in flight"

// InFlight returns the variant with only the limits in flight that are enforced, nil if there are none. It has the limits of the other variants as well,
// which it Lacks. A request costs each limit 1, and the keys are apart from those of the other limits.
func (p *Policy) InFlight() *Policy { return p.slots }

// ShadowedInFlight returns the same of the limits in flight that are in shadow mode. Their keys are apart from all others.
func (p *Policy) ShadowedInFlight() *Policy { return p.shadowSlots }

// CountsInFlight says whether a limit in flight counts a request: one of the policy that it names, or of those that match it, or of any that is decided with these. Such
// a request has to be reserved and settled, because a plain check does not count there.
func (s *Set) CountsInFlight(req *Request) bool {
	if s == nil || s.inFlight == nil {
		return false
	}
	if req.Policy != "" {
		return s.inFlight[req.Policy]
	}
	var room [8]*Policy
	matching, _ := s.Match(req, room[:0]) // an error is reported when the request is decided
	return slices.ContainsFunc(matching, func(p *Policy) bool { return s.inFlight[p.Name] })
}

// findInFlight notes which policies have limits in flight, once all are ready.
func (s *Set) findInFlight() {
	has := func(p *Policy) bool { return len(p.union(false, true))+len(p.union(true, true)) > 0 }
	for _, p := range s.sorted {
		if has(p) || slices.ContainsFunc(p.with, func(name string) bool { return s.byName[name] != nil && has(s.byName[name]) }) {
			if s.inFlight == nil {
				s.inFlight = make(map[string]bool)
			}
			s.inFlight[p.Name] = true
		}
	}
}

// slotsFields are fields of a limit that say nothing of one in flight.
var slotsFields = []string{"rate", "burst", "quota", "zone", "starts", "overage", "algorithm", "max_wait", "max_queue", "sample", "on_owner_loss", "durable"}

// inFlight reads a limit in flight. It is not said how the limits of its policy survive a failure, for what it counts ends with that.
func (r *reader) inFlight(m *mapping, where string, l *Limit, b *behaviour) {
	for _, name := range slotsFields {
		if v := m.values[name]; v != nil {
			r.wrong(v, "%s%s does not belong to in_flight, which is how many requests are under way at once: leave it out", where, name)
		}
	}
	if v := m.values["unit"]; v != nil && unitOf(l.Unit) != Requests {
		r.wrong(v, "%sin_flight counts requests, and not %s: leave the unit out", where, quoted(l.Unit))
	}
	v := m.values[inFlightField]
	if !r.is(v, yaml.ScalarNode, where+"in_flight: ", "how many requests may be under way at once, such as 50") {
		return
	}
	n, err := ParseCount(v.Value)
	if err != nil {
		r.number(v, where+"in_flight: ", err)
	}
	l.InFlight, l.Unit, l.Limit = true, "", bucket.Limit{Burst: n}
	b.onOwnerLoss, b.durable = 0, false
}

// wrongInFlight says what is wrong with a limit in flight, or "".
func (l *Limit) wrongInFlight() string {
	switch {
	case !l.InFlight:
	case l.Consistency == Strict:
		return "in_flight can't be strict: make a policy of its own of it, and decide the one with the other (with)"
	case unitOf(l.Unit) != Requests:
		return fmt.Sprintf("in_flight counts requests, and not %s", quoted(l.Unit))
	case l.Limit != bucket.Limit{Burst: l.Burst}:
		return "in_flight has nothing but a burst, which is how many requests may be under way at once"
	}
	return ""
}

// counts returns the unit that the limit counts: one of its own for limits in flight.
func (l *Limit) counts() string {
	if l.InFlight {
		return inFlightUnit
	}
	return unitOf(l.Unit)
}

// isIn says whether the limit is in the part of a policy with the limits in shadow mode, or in flight.
func (l *Limit) isIn(shadow, inFlight bool) bool { return l.Shadow == shadow && l.InFlight == inFlight }

// enforced returns all limits of all variants that are not in shadow mode, without the learned one.
func (p *Policy) enforced() []Limit {
	return slices.Concat(p.union(false, false), stated(p.union(false, true)))
}
