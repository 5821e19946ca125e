package rules

import "github.com/drossel-dev/drossel/bucket/policy"

// Billed is a policy that meters a request.
type Billed struct {
	Policy *policy.Policy
	policy.Bill
}

// Bills appends the policies that meter a request to into, whether they limit it or not. named, replaced and the error are those of Match.
func (s *Set) Bills(named *Rule, replaced []string, req *policy.Request, into []Billed) ([]Billed, error) {
	if s.Exempts(req) {
		return into, nil
	}
	var room [8]*Rule
	matching, err := s.Match(named, replaced, req, room[:0])
	for _, r := range matching {
		if r.Policy.Usage == nil {
			continue
		}
		one := req
		if named != nil && r != named {
			other := named.Policy.Besides(req)
			one = &other
		}
		if b, ok := r.Policy.Bill(one); ok {
			into = append(into, Billed{r.Policy, b})
		}
	}
	return into, err
}
