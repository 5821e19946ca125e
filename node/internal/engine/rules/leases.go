package rules

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// Sole returns the enforced plan if exactly one policy decides the request, and otherwise nil.
// alone reports that checking this plan is all that a node would do for the request. Sole updates
// no counters.
func (s *Set) Sole(req *policy.Request) (pl *Plan, alone bool) {
	named := s.rules[req.Policy]
	if named == nil && req.Policy != "" {
		return nil, false
	}
	matching, err := s.Match(named, nil, req, nil)
	if err != nil || len(matching) != 1 {
		return nil, false
	}
	r, keys := matching[0], s.Policies.APIKeys()
	plans := r.Plans(req)
	if plans.Enforced == nil || keys.IsRequired() || keys != nil && req.Attributes != nil ||
		s.Policies.CustomerOf(req) != "" {
		return nil, false
	}
	return plans.Enforced, plans == Plans{Enforced: plans.Enforced} && !r.open && !r.Meters && !s.Exempts(req) &&
		r.Policy.BlockFor == 0 && !r.Policy.Pausable && s.FindBlock(req).Block == nil && plans.Enforced.Off().Switch == nil
}

// LeasesToClients reports whether a client can decide checks of the plan from a lease alone.
func (p *Plan) LeasesToClients() bool {
	return p.Leased && p.plain && !p.IsStrict() && !p.Queues && p.Sampler == nil && bucket.Lends(p.Group.Limits()) &&
		!slices.ContainsFunc(p.info, func(s limitInfo) bool { return s.overage > 0 })
}

// CountClient counts checks that a client has decided with a lease. which is the index of the
// denying limit.
func (p *Plan) CountClient(partition int, allowed, denied uint64, which int) {
	s := &p.Counts.allocate()[uint(partition)%stripes]
	s.decided[ByLease].allowed.Add(allowed)
	s.decided[ByDenyLease].denied.Add(denied)
	if d := p.info[which].denials; d != nil {
		d.stripes[partition%len(d.stripes)].Add(denied)
	}
}
