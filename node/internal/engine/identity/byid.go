package identity

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// ActFor makes req a request of the customer with the given ID, which needs no API key. The request must
// name a policy that counts by customer, so that the right to act for customers reaches no other limit.
func ActFor(set *policy.Set, id string, req *policy.Request) error {
	if err := (&policy.CustomerChange{ID: id}).Validate(); err != nil {
		return err
	}
	if req.Policy == "" || req.Key != "" || req.Parts != nil || req.Limit != nil || req.User != nil {
		return fmt.Errorf("%w: name a policy, and give no key, user or limit: the customer's ID is the key", policy.ErrInvalid)
	}
	p, err := set.Policy(req.Policy)
	if err != nil {
		return err
	}
	attribute := cmp.Or(set.CustomerAttribute(), "tenant")
	if !slices.Contains(strings.Split(strings.Join(p.Key, "|"), "|"), attribute) {
		return fmt.Errorf("%w: policy %q does not count by %s: name another, or set customers.attribute in the policies",
			policy.ErrInvalid, p.Name, attribute)
	}
	attributes := map[string]string{attribute: id}
	maps.Copy(attributes, req.Attributes)
	if attributes[attribute] != id {
		return fmt.Errorf("%w: the attribute %s names another customer: leave it out", policy.ErrInvalid, attribute)
	}
	req.Attributes = attributes
	req.Authenticated = true
	_, err = p.AppendKey(nil, req) // on_missing must not skip the policy
	return err
}
