package lossguard

import (
	"context"
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/readings"
	"github.com/drossel-dev/drossel/node/internal/settings/expiry"
)

// CheckCode returns an error that wraps policy.ErrLoss if an edit makes a policy replace a limit in code that is in
// use, although it cannot decide its checks or take its overrides.
func (g *Guard) CheckCode(ctx context.Context, inCode *readings.Inline, before, after *policy.Set) error {
	if !g.cl.Finalized(cluster.Version8) { // nothing is replaced yet
		return nil
	}
	fits := func(set *policy.Set, name string, parts int) error {
		p, err := set.Policy(name)
		if err != nil {
			return nil
		}
		if len(p.Key) != parts {
			return fmt.Errorf("the key of policy %q has %d attributes, but that of the limit in code of its name has %d: "+
				"make them equal, or rename the policy", name, len(p.Key), parts)
		}
		return set.CanReplaceCode(p)
	}
	changed := slices.DeleteFunc(slices.Clone(after.Names()), func(name string) bool {
		old, p := find(before, name), find(after, name)
		return old != nil && len(old.Key) == len(p.Key) && (before.CanReplaceCode(old) != nil || after.CanReplaceCode(p) == nil)
	})
	for name, parts := range inCode.KeyParts(ctx, changed...) {
		err := fits(after, name, parts)
		if err == nil && find(before, name) == nil {
			err = g.checkOverrides(ctx, find(after, name))
		}
		if err != nil {
			return fmt.Errorf("%w:\n%v", policy.ErrLoss, err)
		}
	}
	return nil
}

// Replacing describes each limit in code that a new policy of an edit replaces.
func (g *Guard) Replacing(ctx context.Context, inCode *readings.Inline, before, after *policy.Set) (notes []string) {
	if !g.cl.Finalized(cluster.Version8) {
		return nil
	}
	added := slices.DeleteFunc(slices.Clone(after.Names()), func(name string) bool { return find(before, name) != nil })
	for name, windows := range inCode.Windows(ctx, added...) {
		notes = append(notes, fmt.Sprintf("policy %q replaces the limit in code of its name (%s): only the policy's "+
			"enforced limits apply now, and each key starts anew", name, policy.FormatWindows(windows)))
	}
	slices.Sort(notes)
	return notes
}

// checkOverrides returns an error if an override of a limit in code would change no limit of p, which replaces that.
func (g *Guard) checkOverrides(ctx context.Context, p *policy.Policy) error {
	for q := (policy.KeyQuery{Policy: p.Name}); ; {
		page, err := g.store.List(ctx, q)
		if err != nil {
			return fmt.Errorf("the overrides of %q cannot be read: %w", p.Name, err)
		}
		for _, k := range page.Keys {
			for until := g.cl.TimeOfDay(); !until.IsZero(); {
				var text string
				text, until = expiry.Active(k.Text, until)
				if err := p.TakesAmounts(text); err != nil {
					return fmt.Errorf("policy %q replaces the limit in code of its name, and cannot take its override %s (%w): "+
						"add such a limit to it, or remove those overrides, which drossel override list shows", p.Name, text, err)
				}
			}
		}
		if q.After = page.Next; q.After == "" {
			return nil
		}
	}
}
