package api

import (
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// NeedsWebhook returns an error if an edit adds notifications to a policy, which a node without a webhook must
// not accept. Policies that notify already keep no other edit from applying.
func NeedsWebhook(before, after *policy.Set) error {
	notifies := func(set *policy.Set, name string) bool {
		p, err := set.Policy(name)
		return err == nil && p.Notifies()
	}
	for _, name := range after.Names() {
		p, _ := after.Policy(name)
		if p.Notifies() && !notifies(before, name) && !notifies(before, p.Formerly) {
			return policy.ErrorFromText(policy.ErrInvalidPolicy, fmt.Sprintf("policy %q has notify or notify_below, but "+
				"this node has no webhook: start each node with --webhook-url and --webhook-secret-file first", name))
		}
	}
	return nil
}
