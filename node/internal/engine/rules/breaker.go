package rules

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// It is unknown when a breaker will close. RetryAfter is random within these bounds, so that
// clients do not all retry at once.
const minBreakerRetry, maxBreakerRetry = 5 * time.Second, 15 * time.Second

// openBreakers makes the named policies deny all requests. Call it before s is published.
func (s *Set) openBreakers(names []string) {
	for _, name := range names {
		if r := s.rules[name]; r != nil {
			r.open = true
			r.Only = nil
			s.anyOpen = true
		}
	}
}

// rebuilt returns a new Set of the same policies, with all breakers closed. It has the same limits,
// so buckets and leases stay valid.
func (s *Set) rebuilt() (*Set, error) {
	next, err := s.builder.Build(s.Policies, s.version)
	if err == nil {
		next.APIKeys = s.APIKeys
	}
	return next, err
}

// IsOpen reports whether the breaker of the named policy is open.
func (s *Set) IsOpen(name string) bool {
	return s.anyOpen && s.rules[name] != nil && s.rules[name].open
}

// DenyByBreaker sets d to a denial by the policy's breaker, except for the node's name, and counts
// it.
func (s *Set) DenyByBreaker(name string, d *policy.Decision) {
	retry := minBreakerRetry + rand.N(maxBreakerRetry-minBreakerRetry).Round(time.Second)
	*d = policy.Decision{DecidedBy: policy.Breaker, Refusal: policy.BreakerByHand, Policy: name, RetryAfter: retry}
	s.rules[name].counts.Add(rand.Int(), false, ByBreaker)
}

// breakerDenies reports whether the breaker of a matching rule stops the request, and if so fills
// in d. Refunds and charges for finished requests pass. other is the request as seen by the
// policies that it does not name.
func (s *Set) breakerDenies(
	matching []*Rule, named *Rule, req, other *policy.Request, reserves bool, d *policy.Decision,
) bool {
	charges := func(r *Rule) bool { // a shadow policy does not let a request pass a breaker
		return r.hasEnded(req, reserves) && r.Plans(req).Enforced != nil && r.appliesTo(req, req.SkipMissing)
	}
	if named != nil && named.hasEnded(req, reserves) || named == nil && slices.ContainsFunc(matching, charges) {
		return false
	}
	for _, r := range matching {
		policyReq := other
		if r == named {
			policyReq = req
		}
		if r.open && !r.hasEnded(policyReq, reserves) && r.appliesTo(policyReq, named == nil && req.SkipMissing) {
			s.DenyByBreaker(r.Policy.Name, d)
			return true
		}
	}
	return false
}

// HasEnded reports whether req only accounts for a finished request, so that denying it would lose usage.
func (s *Set) HasEnded(req *policy.Request, reserves bool) bool {
	named := s.rules[req.Policy]
	return req.Refund || req.Phase == policy.Completion ||
		named != nil && req.Limit == nil && named.hasEnded(req, reserves)
}

// OnlyCharges reports whether all policies of a check charge it as the cost of a finished request.
func (s *Set) OnlyCharges(req *policy.Request) bool {
	if req.CheckOnly || req.Phase == policy.Admission || req.Limit != nil {
		return false
	}
	if req.Policy != "" {
		return s.HasEnded(req, false)
	}
	var buf [8]*Rule
	matching, _ := s.Match(nil, nil, req, buf[:0]) // none, if the request is invalid
	return len(matching) > 0 && !slices.ContainsFunc(matching, func(r *Rule) bool { return !r.Policy.CostAfter })
}

// hasEnded reports whether req concerns a finished request: it is a refund, or a cost that is
// charged afterwards.
func (r *Rule) hasEnded(req *policy.Request, reserves bool) bool {
	return req.Refund || r.Policy.CostAfter && !req.CheckOnly && !reserves && req.Phase != policy.Admission
}

// appliesTo reports whether a matching policy applies to req, and is not skipped because of its
// limits' conditions or a missing key.
func (r *Rule) appliesTo(req *policy.Request, skipMissing bool) bool {
	v := r.Policy.For(req)
	if v.Unlimited {
		return true
	}
	if v.OnMissing == policy.MissingSkip || v.OnMissing == policy.MissingRefuse && skipMissing {
		var buf [128]byte
		if _, err := v.AppendKey(buf[:0], req); errors.Is(err, policy.ErrMissingKey) {
			return false
		}
	}
	return v.Applies(req)
}
