package envoy

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Some mistakes in Envoy's configuration send the same calls as a correct configuration with another purpose,
// such as weighted requests or a route that is free. Counting such calls differently would break the correct
// configuration, so the service only logs a warning.

// warnOfExtraRequests warns about each policy that limits or bills a charge of tokens as requests. Such a policy
// overcounts if Envoy also calls before the request, which the service cannot tell from this call.
func (s *Service) warnOfExtraRequests(req *policy.Request, matching []*policy.Policy) {
	for _, p := range matching {
		switch {
		case slices.Contains(p.For(req).CostUnits(nil), policy.Requests):
			s.warnOnce(p, "the policy counts hits as requests that another policy counts as tokens: "+
				"if Envoy sends them after the response, name their unit in a descriptor entry "+ChargeEntry)
		case slices.Contains(p.MeteredUnits(), policy.Requests):
			s.warnOnce(p, "a charge of tokens is also billed as a request, marked estimated: if Envoy sends a hit before the request too, "+
				"name the charge's unit in a descriptor entry "+ChargeEntry+", or leave requests out of usage.units")
		}
	}
}

// appendRequestCounters appends the policies that limit or bill requests, and that a charge after the response
// may not reach. req has zero hits.
func appendRequestCounters(into []*policy.Policy, req *policy.Request, matching []*policy.Policy) []*policy.Policy {
	chargesTokens := slices.ContainsFunc(matching, func(p *policy.Policy) bool {
		return p.CostAfter && slices.ContainsFunc(unitsOf(p, req), isTokenUnit)
	})
	for _, p := range matching {
		if p.CostAfter && !chargesTokens { // the charges are its requests
			continue
		}
		if slices.Contains(p.For(req).CostUnits(nil), policy.Requests) || slices.Contains(p.MeteredUnits(), policy.Requests) {
			into = append(into, p)
		}
	}
	return into
}

// warnOfMissingRequests warns about each policy in uncounted, unless another descriptor of the call charges it.
func (s *Service) warnOfMissingRequests(set *policy.Set, checks checkSet, uncounted []*policy.Policy) {
	for _, req := range checks.reqs {
		if len(uncounted) == 0 {
			return
		}
		if req.IsTake() && req.Phase != policy.Completion && req.Limit == nil {
			counted := candidates(set, &policy.Request{Attributes: req.Attributes})
			uncounted = slices.DeleteFunc(uncounted, func(p *policy.Policy) bool { return slices.Contains(counted, p) })
		}
	}
	for _, p := range uncounted {
		s.warnOnce(p, "zero hits count no request, and neither does "+ChargeEntry+": send Envoy's default hit before the request, "+
			"and "+ChargeEntry+" after the response, or leave requests out of the policy's limits and usage.units")
	}
}

// warnOnce logs a warning about a policy the first time.
func (s *Service) warnOnce(p *policy.Policy, message string) {
	if _, warned := s.warned.LoadOrStore([2]string{p.Name, message}, true); !warned {
		s.opt.Logger.Warn(message, "policy", p.Name)
	}
}
