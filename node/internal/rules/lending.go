package rules

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// Sole returns the enforced plan of the only policy that decides a request, or nil. alone says that a node does nothing with the request but
// ask that plan. Sole counts nothing.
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
	of := r.Plans(req)
	if of.Enforced == nil || keys.IsRequired() || keys != nil && req.Attributes != nil {
		return nil, false
	}
	return of.Enforced, of == Plans{Enforced: of.Enforced} && !r.open && !r.Meters && !s.Exempts(req)
}

// LendsToClients says whether a purse of tokens is all that it takes to decide by the plan.
func (p *Plan) LendsToClients() bool {
	return p.Leased && p.plain && !p.IsStrict() && !p.Queues && p.Sampler == nil && bucket.Lends(p.Group.Limits()) &&
		!slices.ContainsFunc(p.spoken, func(s speaker) bool { return s.overage > 0 })
}

// CountClient counts checks that a client has decided with a lease. which is the limit that has denied.
func (p *Plan) CountClient(partition int, allowed, denied uint64, which int) {
	s := &p.Counts.allocate()[uint(partition)%stripes]
	s.decided[ByLease].allowed.Add(allowed)
	s.decided[ByDenyLease].denied.Add(denied)
	if d := p.spoken[which].denials; d != nil {
		d.stripes[partition%len(d.stripes)].Add(denied)
	}
}
