package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"weak"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/rules"
	"github.com/drossel-dev/drossel/transport"
)

// A plannedChange is a policy.KeyChange with what is needed to write it.
type plannedChange struct {
	policy.KeyChange
	id     bucket.ID
	name   policy.ListedKey
	orphan bool // it removes an override of a deleted policy
}

// Plan returns what Set would change, in the order of keys.
func (o *Overrides) Plan(ctx context.Context, keys []policy.KeyLimits) []policy.KeyChange {
	changes := make([]policy.KeyChange, len(keys))
	for i, c := range o.plan(ctx, keys, always) {
		changes[i] = c.KeyChange
	}
	return changes
}

func always(string) bool { return true }

// plan validates keys and computes the text to store for each. It fetches the current override of
// those whose requested text satisfies needsCurrent.
func (o *Overrides) plan(
	ctx context.Context, keys []policy.KeyLimits, needsCurrent func(text string) bool,
) []plannedChange {
	changes := make([]plannedChange, len(keys))
	set := o.rules.Load()
	notMoved := o.moveFormer(ctx, set, keys...)
	var ids []bucket.ID
	for i := range keys {
		c, k := &changes[i], &keys[i]
		if c.id, c.Err = o.bucketID(set, k); c.Err == nil {
			c.Err = notMoved
		}
		switch {
		case k.Text == "" && errors.Is(c.Err, policy.ErrUnknownPolicy):
			var e transport.Entry
			e, _, c.Err = o.getOrphan(ctx, k, c.Err)
			c.id, c.Was, c.orphan = e.ID, e.Text, true
		case c.Err == nil && needsCurrent(k.Text):
			ids = append(ids, c.id)
		}
	}
	var current map[bucket.ID]transport.Entry
	if len(ids) > 0 {
		current = o.store.GetAll(ctx, ids)
	}
	for i := range keys {
		c, k := &changes[i], &keys[i]
		if c.Err != nil || c.orphan {
			continue
		}
		if needsCurrent(k.Text) {
			e, found := current[c.id]
			if !found {
				c.Err = fmt.Errorf("%w: the key's owner is unreachable: try again", policy.ErrUnavailable)
				continue
			}
			c.Was = e.Text
		}
		c.Err = o.resolve(set, k, c)
	}
	return changes
}

// resolve fills in the name of c and the text to store, given c.Was.
func (o *Overrides) resolve(set *rules.Set, k *policy.KeyLimits, c *plannedChange) error {
	rule, err := set.Rule(k.Policy)
	if err != nil {
		return err
	}
	p, req := rule.Policy, requestFor(k)
	c.name = p.Listed(req)
	if k.Text == "" {
		return nil
	}
	if v := p.For(req); v != p && v.Enforced() == nil && v.InFlight() == nil {
		return fmt.Errorf("%w: policy %s has an override that makes the key unlimited, so nodes never look up "+
			"its stored limits: remove that override from the policy first", policy.ErrInvalid, k.Policy)
	}
	in := resolveInput{policy: k.Policy, current: c.Was, requested: k.Text}
	in.finalized = o.cl.Finalized(cluster.ExactAccounting)
	r, cached := o.resolved.get(set, in)
	if !cached {
		settled, err := in.settle(p)
		r = resolution{text: settled.Text, dropped: strings.Join(settled.Dropped, " ")}
		switch {
		case err != nil:
			r.err = fmt.Errorf("%w: %w", policy.ErrInvalid, err)
		case r.text == "":
			r.err = fmt.Errorf("%w: the override is empty: omit the text to give the key its policy's limits",
				policy.ErrInvalid)
		}
		o.resolved.put(set, in, r)
	}
	c.Text, c.Dropped = r.text, r.dropped
	return r.err
}

type resolveInput struct {
	policy, current, requested string
	finalized                  bool
}

// settle returns the text to store, in a form that all members can read.
func (in *resolveInput) settle(p *policy.Policy) (policy.Settled, error) {
	if in.finalized {
		return p.SettleFields(in.current, in.requested)
	}
	return p.Settle(in.current, in.requested)
}

type resolution struct {
	text, dropped string
	err           error
}

// maxResolutions bounds a resolveCache. An entry takes a few kilobytes at most.
const maxResolutions = 4096

// A resolveCache memoizes Policy.Settle for one set of rules, because in an import of a million keys
// most share a few texts. The zero value is empty.
type resolveCache struct {
	mu      sync.Mutex
	set     weak.Pointer[rules.Set] // weak, so that replaced policies can be collected
	entries map[resolveInput]resolution
}

func (c *resolveCache) get(set *rules.Set, in resolveInput) (resolution, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, ok := c.entries[in]
	return r, ok && c.set == weak.Make(set)
}

func (c *resolveCache) put(set *rules.Set, in resolveInput, r resolution) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ref := weak.Make(set); c.set != ref || len(c.entries) >= maxResolutions {
		c.set, c.entries = ref, make(map[resolveInput]resolution)
	}
	c.entries[in] = r
}
