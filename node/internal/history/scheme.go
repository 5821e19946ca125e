package history

import (
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/history/totals"
)

// schemeOf describes what the subjects of p are. Other subjects than tenants may be unique only within a key.
func schemeOf(p *policy.Policy) totals.Scheme {
	s := totals.Scheme{Policy: p.StoredName(), Attributes: p.SubjectAttribute()}
	if s.Attributes != "tenant" {
		s.Attributes += " of " + strings.Join(p.Key, ",")
	}
	return s
}

// sinceScheme narrows d to the days after the policy last had another scheme.
func (c catalog) sinceScheme(current totals.Scheme, d days) days {
	differs := func(s totals.Scheme) bool { return s.Policy == current.Policy && s != current }
	for id, holdings := range c.shards {
		for _, h := range holdings {
			if slices.ContainsFunc(h.Schemes, differs) {
				d.From = min(max(d.From, totals.NextDay(id.Day())), d.Until)
			}
		}
	}
	return d
}
