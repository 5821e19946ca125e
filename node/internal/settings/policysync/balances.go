package policysync

import (
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// keepsBalances returns an error if next would read balances of money as counts, or the reverse. Money is
// stored in billionths, so a top-up of 20 would become 20 billion tokens.
func keepsBalances(current, next *policy.Set) error {
	for _, name := range current.Names() {
		before := creditLimit(current, name)
		after := creditLimit(next, name)
		if before == nil || after == nil || before.Name != after.Name {
			continue
		}
		if (before.Unit == policy.Price) != (after.Unit == policy.Price) {
			return fmt.Errorf("%w: the credit limit %s of policy %s changes between money and a count, "+
				"which would misread its balances: give it a new name, and top that up", policy.ErrInvalid, after.Name, name)
		}
	}
	return nil
}

// storedBefore returns the last good policies on disk, if next could misread their balances, and otherwise nil.
func (s *Syncer) storedBefore(next *policy.Set) *policy.Set {
	disk, ok := s.cfg.Store.(lastGoodStore)
	hasCredits := slices.ContainsFunc(next.Names(), func(name string) bool { return creditLimit(next, name) != nil })
	if !ok || !hasCredits {
		return nil
	}
	text, from, err := disk.LastGoodPolicies()
	if err != nil || text == "" || text == next.Text() {
		return nil
	}
	set, _ := policy.Parse(from.Name, []byte(text)) // a newer release may have written them
	return set
}

func creditLimit(set *policy.Set, name string) *policy.Limit {
	p, err := set.Policy(name)
	if err != nil || p.CreditLimit() < 0 {
		return nil
	}
	return &p.Limits[p.CreditLimit()]
}
