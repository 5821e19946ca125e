package rules

import (
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/table"
)

// overridePlans are the plans of a rule for keys with overrides. The zero value is ready for use.
type overridePlans struct {
	mu sync.Mutex
	by map[planFor]*Plan // nil where nothing limits the key
}

// planFor says what a plan is for: the text of an override. If the text does not fit the policy, or keeps other limits than it names, otherwise is
// the plan that a request gets without it; else it is nil.
type planFor struct {
	text      string
	otherwise *Plan
	inFlight  bool // it has the limits in flight
}

// maxOverridePlans bounds the plans of a rule, about a kilobyte each. If there are more, some are made again each time.
const maxOverridePlans = 1 << 16

func (s *overridePlans) find(text string, as *Plan, inFlight bool) (p *Plan, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p, known = s.by[planFor{text, nil, inFlight}]; !known {
		p, known = s.by[planFor{text, as, inFlight}]
	}
	return p, known
}

// add stores a plan and returns it, or the one that another goroutine has stored meanwhile.
func (s *overridePlans) add(of planFor, p *Plan) *Plan {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other, known := s.by[of]; known {
		return other
	}
	if s.by == nil {
		s.by = make(map[planFor]*Plan)
	}
	if len(s.by) >= maxOverridePlans {
		for other := range s.by { // any
			delete(s.by, other)
			break
		}
	}
	s.by[of] = p
	return p
}

// Override returns the plan for keys whose override has a text, or nil if nothing limits them. as is the plan of the request
// without the override. A tier that no longer exists is ignored, and so is a text that does not fit the policy
// otherwise. The error says why there can be no plan.
func (r *Rule) Override(text string, as *Plan) (*Plan, error) {
	return r.override(text, as, false, r.Policy.StoredFor)
}

// OverrideInFlight is Override for the limits in flight.
func (r *Rule) OverrideInFlight(text string, as *Plan) (*Plan, error) {
	return r.override(text, as, true, r.Policy.StoredInFlight)
}

func (r *Rule) override(text string, as *Plan, inFlight bool, stored storedFunc) (*Plan, error) {
	if p, known := r.overrides.find(text, as, inFlight); known {
		return p, nil
	}
	of := planFor{text, nil, inFlight}
	p, err := applyOverride(text, as.Policy, stored)
	if policy.KeepsOthers(text) {
		of = planFor{text, as, inFlight}
	}
	if err != nil {
		r.Set.builder.Logger.Warn("limits that are stored for keys of a policy don't fit it any more, and what does not fit has no effect; "+
			"find them with drossel override list, and set them again or remove them", "policy",
			r.Policy.Name, "limits", text, "error", err)
		of = planFor{text, as, inFlight}
	}
	if p == nil {
		return r.overrides.add(of, nil), nil
	}
	name := table.NameOf(text)
	if inFlight { // their buckets are not where the text lies
		name = 0
	}
	pl, err := r.Set.builder.plan(p, r.Set.version, as.Counts, nil, name)
	if err != nil {
		return nil, err
	}
	pl.setRule(r, text)
	return r.overrides.add(of, pl), nil
}

// A storedFunc is policy.Policy.StoredFor or StoredInFlight.
type storedFunc func(text string, otherwise *policy.Policy) (*policy.Policy, error)

// applyOverride returns a variant with as much of an override as fits it, or nil if that is unlimited.
// misfit says why the rest does not fit.
func applyOverride(text string, variant *policy.Policy, stored storedFunc) (p *policy.Policy, misfit error) {
	if p, misfit = stored(text, variant); misfit == nil {
		return p, nil
	}
	p, err := stored(policy.WithoutTier(text), variant)
	if err != nil {
		p = variant
	}
	return p, misfit
}
