package rules

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/settings/credits"
)

// Current returns the limit that the next check will put in the place of l, given the key's stored text.
// It returns nil unless l is a credit limit or one that the text overrides: any other depends on the
// request.
func (s *Set) Current(l *bucket.Limit, stored string) *bucket.Limit {
	override, _ := credits.Cut(stored)
	if override == "" && !l.IsCredit() {
		return nil
	}
	all := s.Limits()
	i := slices.IndexFunc(all, func(known Limit) bool { return known.Tag == l.Tag })
	if i < 0 {
		return nil
	}
	rule := s.rules[all[i].Policy.Name]
	own := sameLimit(rule.Own(), l)
	if own == nil {
		return nil
	}
	if l.IsCredit() {
		current := *own
		current.Burst += credits.Sum(stored, l.Tag)
		return &current
	}
	pl, _ := rule.Override(override, rule.Own()) // without a plan, l stays
	if current := sameLimit(pl, l); current != nil && current.Capacity() != own.Capacity() {
		return current
	}
	return nil
}

// sameLimit returns the limit of a plan that has the tag and the algorithm of l, or nil. pl may be nil.
func sameLimit(pl *Plan, l *bucket.Limit) *bucket.Limit {
	if pl == nil || pl.Group == nil {
		return nil
	}
	limits := pl.Group.Limits()
	for i := range limits {
		if limits[i].Tag == l.Tag && limits[i].Algorithm == l.Algorithm {
			return &limits[i]
		}
	}
	return nil
}
