package rules

import (
	"errors"
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Exempts reports whether a request is exempt from all limits.
func (s *Set) Exempts(req *policy.Request) bool { return s.exempts && s.Policies.Exempt(req) }

// Match appends to into the rules that decide a request, each once. named is the rule of the policy
// that the request names. If it is nil, all matching policies apply, except those that are listed
// in replaced or are replaced by another matching policy.
func (s *Set) Match(named *Rule, replaced []string, req *policy.Request, into []*Rule) ([]*Rule, error) {
	if named != nil {
		return append(append(into, named), named.with...), nil
	}
	var buf [8]*policy.Policy
	matched, err := s.Policies.Match(req, buf[:0])
	if s.replaces {
		for _, p := range matched {
			replaced = append(replaced[:len(replaced):len(replaced)], p.Replaced(req)...)
		}
		matched = slices.DeleteFunc(matched, func(p *policy.Policy) bool { return slices.Contains(replaced, p.Name) })
	}
	for _, p := range matched {
		r, _ := s.Rule(p.Name) // it exists, and this avoids hashing the name
		into = append(into, r)
	}
	for _, r := range into[:len(into):len(into)] {
		for _, w := range r.with {
			if !slices.Contains(into, w) {
				into = append(into, w)
			}
		}
	}
	return withoutSkipped(into, replaced, req), err
}

// Replaced returns the names of the policies that are replaced for any of reqs, which are decided
// together.
func (s *Set) Replaced(reqs []policy.Request) (names []string) {
	if !s.replaces {
		return nil
	}
	for i := range reqs {
		if req := &reqs[i]; req.Policy == "" && req.Limit == nil {
			matched, _ := s.Policies.Match(req, nil) // an error is reported when the request is decided
			for _, p := range matched {
				names = append(names, p.Replaced(req)...)
			}
		}
	}
	return names
}

// Plans returns the plans of the variant that applies to a request.
func (r *Rule) Plans(req *policy.Request) Plans {
	index := 0
	if len(r.plans) > 1 {
		index, _ = r.Policy.For(req).Variant()
	}
	plans := r.plans[index]
	return Plans{plans.Enforced.For(req), plans.Shadow.For(req), plans.InFlight, plans.ShadowInFlight}
}

// IsShadow reports whether the part's limits are in shadow mode.
func (p Part) IsShadow() bool { return p == Shadow || p == ShadowInFlight }

// Lists calls add for each plan that applies to a request, passing the request as that plan's
// policy sees it. matching is the result of Match for named. Concurrency limits are included only
// if the request reserves. add locates the bucket. If it fails, for example with a missing key, the
// plan may be skipped.
//
// If no plan has to be checked, found is false and d is the decision, except for the node's name. d is nil
// if the request is not being decided.
func (s *Set) Lists(
	named *Rule, matching []*Rule, req *policy.Request, reserves bool, d *policy.Decision,
	add func(pl *Plan, part Part, req policy.Request) error,
) (found bool, err error) {
	uncounted := req.Refund || d == nil
	if d == nil {
		d = new(policy.Decision)
	}
	other := *req // the request as seen by the policies that it does not name
	if named != nil && len(matching) > 1 {
		other = named.Policy.Besides(req)
	}
	if s.anyOpen && s.breakerDenies(matching, named, req, &other, reserves, d) {
		return false, nil
	}
	var unlimited, skippedShadow *Rule
	var waivedBy *Switch // without it, the request would be denied for a missing key
	for _, r := range matching {
		policyReq := *req
		if r != named {
			policyReq = other
		}
		plans := r.Plans(&policyReq)
		if plans == (Plans{}) {
			unlimited = r
			r.counts.countUnchecked(uncounted || r.Library != nil, false) // a library's verdict is counted
			continue
		}
		if plans.InFlight != nil && !reserves {
			r.WarnPlainCheck(&policyReq)
		} else if plans.InFlight != nil {
			r.counts.slots.Add(1)
		}
		if reserves && r.InFlight && plans.InFlight == nil &&
			plans.Enforced != nil && plans.Enforced.Policy.Applies(&policyReq) {
			plans.InFlight = r.SlotPlan(plans)
		}
		var located, lacksKey bool
		for i, pl := range plans.all() {
			part := Part(i)
			if pl == nil || part >= InFlight && !reserves || !pl.Policy.Applies(&policyReq) {
				continue
			}
			err := add(pl, part, policyReq)
			missing := errors.Is(err, policy.ErrMissingKey)
			lacksKey = lacksKey || missing
			switch {
			case err == nil:
				located = true
				found = true
			case part.IsShadow(): // a shadow limit never rejects a request
				skippedShadow = r
			case missing && onMissing(r.Policy, req, named) == policy.MissingSkip:
			case missing && onMissing(r.Policy, req, named) == policy.MissingDeny && pl.Off().All:
				waivedBy = pl.Off().Switch
			case missing && onMissing(r.Policy, req, named) == policy.MissingDeny:
				r.counts.countUnchecked(uncounted, true)
				*d = policy.Decision{
					Allowed: req.Refund, Never: !req.Refund, DecidedBy: policy.MissingKey, Policy: pl.Name,
				}
				return false, nil
			case named != nil && r != named:
				return false, fmt.Errorf("%w (policy %s is decided with %s)", err, named.Policy.Name, pl.Name)
			default:
				return false, err
			}
		}
		if !located {
			// Another of Envoy's descriptors may have the key.
			r.counts.countUnchecked(uncounted || (lacksKey && req.SkipMissing), lacksKey)
		}
	}
	if waivedBy != nil && !uncounted && !req.CheckOnly {
		waivedBy.WouldDeny.Add(1)
	}
	if found {
		return true, nil
	}
	*d = policy.Decision{Allowed: true, DecidedBy: policy.NoPolicy}
	switch {
	case unlimited != nil:
		d.DecidedBy, d.Policy = policy.Exempt, unlimited.Policy.Name
	case skippedShadow != nil:
		d.DecidedBy, d.Policy = policy.Shadow, skippedShadow.Policy.Name
	}
	return false, nil
}

// descriptor is the attribute that only Envoy's requests have.
const descriptor = "descriptor"

// onMissing returns what p does if req lacks its key. Envoy fails open on an error, so its descriptor is
// denied instead, unless another has the key or is exempt (see Repeated). That spares pieces that only account for a
// request, and policies for one descriptor, as imported from Envoy's own service.
func onMissing(p *policy.Policy, req *policy.Request, named *Rule) policy.OnMissing {
	if p.OnMissing != policy.MissingRefuse || !req.SkipMissing || named != nil {
		return p.OnMissing
	}
	_, isImported := p.When[descriptor]
	if isImported || req.Attributes[descriptor] == "" || req.Refund || req.Phase == policy.Completion {
		return policy.MissingSkip
	}
	return policy.MissingDeny
}

// Billed is a policy that meters a request, with the resulting bill.
type Billed struct {
	Policy *policy.Policy
	policy.Bill
}

// Bills appends to into the policies that meter a request, whether or not they limit it. named,
// replaced and the error are as in Match.
func (s *Set) Bills(named *Rule, replaced []string, req *policy.Request, into []Billed) ([]Billed, error) {
	if s.Exempts(req) {
		return into, nil
	}
	var buf [8]*Rule
	matching, err := s.Match(named, replaced, req, buf[:0])
	for _, r := range matching {
		if r.Policy.Usage == nil {
			continue
		}
		policyReq := req
		if named != nil && r != named {
			other := named.Policy.Besides(req)
			policyReq = &other
		}
		if b, ok := r.Policy.Bill(policyReq); ok {
			into = append(into, Billed{r.Policy, b})
		}
	}
	return into, err
}
