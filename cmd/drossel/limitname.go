package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// A limitNamer returns the name of the limit that a rate or quota without a name refers to. It
// returns "" if the policy is unknown or the choice is ambiguous, which the node then reports.
type limitNamer func(policy string) (string, error)

// policies returns the policies in effect at the node, or nil if it does not serve their text.
func (c client) policies(ctx context.Context) (*policy.Set, error) {
	p, err := fetchPolicies(ctx, c.addr, 0)
	if errors.Is(err, errUnsupported) { // a program can serve overrides without the policies
		return nil, nil
	}
	if err != nil || p.Text == "" {
		return nil, err
	}
	set, err := policy.Parse(p.Name, []byte(p.Text))
	if err != nil {
		return nil, cli.Unknown(fmt.Errorf("cannot read the node's policies: use the same version as the node: %w", err))
	}
	return set, nil
}

// limitNamer returns a limitNamer that fetches the node's policies when it is first called.
func (c client) limitNamer(ctx context.Context) limitNamer {
	load := sync.OnceValues(func() (*policy.Set, error) { return c.policies(ctx) })
	return func(name string) (string, error) {
		set, err := load()
		if set == nil {
			return "", err
		}
		p, err := set.Policy(name)
		if err != nil {
			return "", nil
		}
		var enforced []string
		for _, l := range p.Limits {
			if !l.Shadow && !l.Learned {
				enforced = append(enforced, l.Name)
			}
		}
		switch {
		case len(enforced) == 1:
			return enforced[0], nil
		case slices.Contains(enforced, name): // the default name of a policy's first limit
			return name, nil
		}
		return "", nil
	}
}

// isPatch reports whether k changes the amount of a limit and keeps its other fields, such as the
// algorithm, time zone and overage. A rate with a burst is a complete token bucket.
func (k overrideSpec) isPatch() bool {
	return k.keepOthers && k.burst == "" && (k.rate != "") != (k.quota != "")
}

// withName fills in the limit's name if k is a patch, which the node accepts only with a name.
func (k overrideSpec) withName(policy string, nameOf limitNamer) (_ overrideSpec, err error) {
	if !k.isPatch() || k.name != "" {
		return k, nil
	}
	if _, invalid := k.encode(); invalid != nil {
		return k, nil // the caller reports that without contacting a node
	}
	k.name, err = nameOf(policy)
	return k, err
}
