package rules

import (
	"errors"
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// IsShadow says that the limits are in shadow mode.
func (p Part) IsShadow() bool { return p == Shadow || p == ShadowInFlight }

// Lists calls add for each list of limits that decides a request, with the request as that list's policy
// sees it. matching is the result of Match for named. Concurrency limits are included only if the request
// reserves. add locates the bucket; if it returns an error, such as a missing key, the list may be skipped.
//
// If no list decides, found is false and d is the decision, except for the node's name.
func (s *Set) Lists(
	named *Rule, matching []*Rule, req *policy.Request, reserves bool, d *policy.Decision, add func(pl *Plan, part Part, req policy.Request) error,
) (found bool, err error) {
	other := *req // as the policies see it that the request does not name
	if named != nil && len(matching) > 1 {
		other = named.Policy.Besides(req)
	}
	if s.anyOpen && s.breakerDenies(matching, named, req, &other, reserves, d) {
		return false, nil
	}
	var unlimited, unseen *Rule
	for _, r := range matching {
		one := *req
		if r != named {
			one = other
		}
		of := r.Plans(&one)
		if of == (Plans{}) {
			unlimited = r
			continue
		}
		if of.InFlight != nil && !reserves {
			r.TellPlain(&one)
		}
		if reserves && r.InFlight && of.InFlight == nil && of.Enforced != nil && of.Enforced.Policy.Applies(&one) {
			variant, _ := of.Enforced.Policy.Variant()
			of.InFlight = r.slotless(variant)
		}
		for i, pl := range of.all() {
			part := Part(i)
			if pl == nil || part >= InFlight && !reserves || !pl.Policy.Applies(&one) {
				continue
			}
			err := add(pl, part, one)
			switch missing := errors.Is(err, policy.ErrMissingKey); {
			case err == nil:
				found = true
			case part.IsShadow(): // a limit that is only tried out refuses nobody
				unseen = r
			case missing && (r.Policy.OnMissing == policy.MissingSkip || r.Policy.OnMissing == policy.MissingRefuse && req.SkipMissing && named == nil):
			case missing && r.Policy.OnMissing == policy.MissingDeny:
				*d = policy.Decision{Allowed: req.Refund, Never: !req.Refund, DecidedBy: policy.MissingKey, Policy: pl.Name}
				return false, nil
			case named != nil && r != named:
				return false, fmt.Errorf("%w (policy %s is decided with %s)", err, named.Policy.Name, pl.Name)
			default:
				return false, err
			}
		}
	}
	if found {
		return true, nil
	}
	*d = policy.Decision{Allowed: true, DecidedBy: policy.NoPolicy}
	switch {
	case unlimited != nil:
		d.DecidedBy, d.Policy = policy.Exempt, unlimited.Policy.Name
	case unseen != nil:
		d.DecidedBy, d.Policy = policy.Shadow, unseen.Policy.Name
	}
	return false, nil
}
