package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A selection holds the keys that a KeyToForget matches.
type selection struct {
	keys []policy.KeyLimits
	// alternatives are keys in which the attribute is not the first choice of its part, like ip in
	// "user|ip". They are counted, but cannot have overrides.
	alternatives []policy.Request
	// displayValue is the value of alternatives, redacted if it is secret.
	displayValue string
	// missedOverrides and missedCounts tell the operator what could not be searched.
	missedOverrides, missedCounts []string
}

// selectKeys returns the one key that q names, or the keys in which its attribute has its value.
func selectKeys(ctx context.Context, o *Overrides, q KeyToForget) (*selection, error) {
	switch byKey := q.Policy != "" && len(q.Parts) > 0; {
	case byKey == (q.Attribute != "" && q.Value != ""):
		return nil, fmt.Errorf("%w: want a policy and a key, or an attribute and its value", policy.ErrInvalid)
	case byKey:
		return &selection{keys: []policy.KeyLimits{{Policy: q.Policy, Parts: q.Parts}}}, nil
	}
	s := new(selection)
	set := o.rules.Load().Policies
	used := q.Attribute == set.CustomerAttribute()
	for _, name := range set.Names() {
		p, err := set.Policy(name)
		if err != nil {
			return nil, err
		}
		switch at := partIndex(p, q.Attribute); {
		case at < 0:
			req, ok := p.OtherPart(q.Attribute, q.Value)
			if !ok {
				continue
			}
			s.alternatives, s.displayValue = append(s.alternatives, req), q.Value
			if p.Attribute(q.Attribute).Hash {
				s.displayValue = redacted
			}
		case len(p.Key) == 1:
			s.keys = append(s.keys, policy.KeyLimits{Policy: name, Parts: []string{q.Value}})
		default:
			if err := s.addComposite(ctx, o, name, p, q); err != nil {
				return nil, err
			}
		}
		used = true
	}
	if !used {
		return nil, fmt.Errorf("%w: no policy has a key with the attribute %.60q", policy.ErrInvalid, q.Attribute)
	}
	s.noteInCode(ctx, o, q)
	return s, nil
}

// noteInCode reports the overrides of limits in code whose key is the value. Nothing says which attribute such a
// key is, so it may be another customer's.
func (s *selection) noteInCode(ctx context.Context, o *Overrides, q KeyToForget) {
	for query := (policy.KeyQuery{}); ; {
		page, err := o.store.ListWithPart(ctx, query, q.Value)
		for _, k := range page.Keys {
			if _, unknown := o.rules.Load().Rule(k.Policy); unknown != nil && slices.Contains(k.Parts, q.Value) && hasAmounts(k.Text) {
				s.missedOverrides = append(s.missedOverrides, fmt.Sprintf("an override of the limit in code %s whose key has "+
					"this value: if it is theirs, run drossel forget-key %[1]s KEY", k.Policy))
			}
		}
		if query.After = page.Next; err != nil || query.After == "" {
			return
		}
	}
}

// addComposite adds the matching keys of a policy whose keys have several parts. It finds only keys
// with overrides, because the others are not stored by name.
func (s *selection) addComposite(ctx context.Context, o *Overrides, name string, p *policy.Policy, q KeyToForget) error {
	s.missedCounts = append(s.missedCounts, fmt.Sprintf(
		"the counts of policy %s, except for keys with overrides: they are stored under a hash of the whole key (%s) "+
			"until the limits have refilled; to erase them now, name each whole key: drossel forget-key %s PART...",
		name, strings.Join(p.Key, ", "), name))
	if p.Attribute(q.Attribute).Hash {
		s.missedOverrides = append(s.missedOverrides,
			fmt.Sprintf("overrides of policy %s: %s is secret there, so name each whole key", name, q.Attribute))
		return nil
	}
	at := partIndex(p, q.Attribute)
	for query := (policy.KeyQuery{Policy: p.StoredName()}); ; {
		page, err := o.store.List(ctx, query) // includes those that have just expired
		if err != nil {
			return err
		}
		for _, k := range page.Keys {
			switch {
			case !o.sameKey(name, k.Parts, withPart(k.Parts, at, q.Value)):
			case slices.Contains(k.Secret, true):
				s.missedOverrides = append(s.missedOverrides,
					fmt.Sprintf("an override of policy %s: another part of its key is secret, so name the whole key", name))
			default:
				s.keys = append(s.keys, policy.KeyLimits{Policy: name, Parts: k.Parts})
			}
		}
		if query.After = page.Next; query.After == "" {
			return nil
		}
	}
}

// requests returns a request for each key, followed by the alternatives.
func (s *selection) requests() (all []policy.Request) {
	for i := range s.keys {
		all = append(all, *requestFor(&s.keys[i]))
	}
	return append(all, s.alternatives...)
}

// partIndex returns the index of the key part whose first choice is attribute, or -1. Overrides always
// refer to the first choice.
func partIndex(p *policy.Policy, attribute string) int {
	return slices.IndexFunc(p.Key, func(part string) bool {
		first, _, _ := strings.Cut(part, "|")
		return strings.TrimSpace(first) == attribute
	})
}

// withPart returns a copy of parts with value at index i, or nil if there is no such part.
func withPart(parts []string, i int, value string) []string {
	if i >= len(parts) {
		return nil
	}
	parts = slices.Clone(parts)
	parts[i] = value
	return parts
}
