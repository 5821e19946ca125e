package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/credits"
	"github.com/drossel-dev/drossel/node/internal/settings/expiry"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// The override of a limit in code is stored where a policy of that name would have it, and copied to the bucket of
// every window that the code could state. See "Limits in code" in ../engine/rules/DESIGN.md.

var errCodeUnfinalized = fmt.Errorf("%w: an override of a limit in code cannot be stored before the upgrade is "+
	"finalized: run drossel upgrade finalize", policy.ErrInvalid)

// windowsInCode returns the windows of those names in keys that are limits in code. It asks for the name of a policy
// only if that makes a difference.
func (o *Overrides) windowsInCode(ctx context.Context, set *rules.Set, keys ...policy.KeyLimits) map[string][]bucket.Limit {
	names := make(map[string]bool)
	for i := range keys {
		k := &keys[i]
		if _, seen := names[k.Policy]; seen || k.Policy == rules.TokenRates {
			continue
		}
		if _, unknown := set.Rule(k.Policy); unknown != nil || set.Replacement(k.Policy) != nil && mayBeAmounts(k.Text) {
			names[k.Policy] = true
		}
	}
	return o.inCode(ctx, slices.Collect(maps.Keys(names))...)
}

// mayBeAmounts is a quick test for a requested override, which may have an expiry.
func mayBeAmounts(text string) bool {
	return text != "" && !strings.Contains(text, "limits") && !strings.Contains(text, policy.TierAttribute)
}

// locateInCode finds the entries of a key whose name is no policy.
func (o *Overrides) locateInCode(k *policy.KeyLimits, c *plannedChange) error {
	req := requestFor(k)
	copies, err := o.copiesOf(req)
	if err != nil {
		return err
	}
	var none *policy.Policy
	c.id = o.cl.BucketID(policy.FormerKeys(req)[0])
	c.name = none.Listed(req)
	c.copies = copies
	c.isInCode = true
	return nil
}

// copiesOf returns the hash from which the buckets of a key's limits in code are derived.
func (o *Overrides) copiesOf(req *policy.Request) (*bucket.ID, error) {
	key, err := policy.AppendInlineKey(nil, nil, req)
	if err != nil {
		return nil, err
	}
	return new(o.cl.BucketID(key)), nil
}

// resolveInCode is resolve for a limit in code. windows is nil if no node has seen its name.
func (o *Overrides) resolveInCode(
	set *rules.Set, k *policy.KeyLimits, was string, windows []bucket.Limit, c *plannedChange,
) error {
	now := o.cl.TimeOfDay()
	c.Was = expiry.Describe(was, now)
	if k.Text == "" {
		_, c.stored = credits.Cut(was)
		return nil
	}
	if windows == nil && !k.Force {
		_, unknown := set.Rule(k.Policy)
		return fmt.Errorf("%w (no node has seen a limit in code of that name since it started, either: "+
			"if your code has one, use --force)", unknown)
	}
	if was == "" && !k.Force && slices.ContainsFunc(c.name.Parts, looksLikePattern) {
		return fmt.Errorf("%w: an override applies to one key, which is neither a pattern nor a network: "+
			"if your code has exactly this key, use --force; to block a network, run drossel block add", policy.ErrInvalid)
	}
	if !o.cl.Finalized(cluster.Version8) { // the last release would leave such a key to its fallback
		return errCodeUnfinalized
	}
	change, err := expiry.Parse(k.Text, now)
	if err != nil {
		return fmt.Errorf("%w: %w", policy.ErrInvalid, err)
	}
	res, err := expiry.Load(was, now).Apply(change, func(old, text string) (policy.Settled, error) {
		return mergeAmounts(old, text, windows)
	})
	if err != nil {
		return fmt.Errorf("%w: %w", policy.ErrInvalid, err)
	}
	c.stored = res.Stored()
	c.warning = res.Warning
	c.Text = expiry.Describe(c.stored, now)
	return nil
}

// looksLikePattern reports whether a part of a key has a "*", or is a network other than that of one IPv6 client.
func looksLikePattern(part string) bool {
	network, err := netip.ParsePrefix(part)
	return strings.Contains(part, "*") || err == nil && network.Bits() != 64
}

// mergeAmounts is an expiry.Merge for a limit in code with the given windows, or nil if those are unknown.
func mergeAmounts(old, text string, windows []bucket.Limit) (policy.Settled, error) {
	amounts, err := policy.ParseAmounts(text)
	if err == nil && windows != nil {
		_, _, err = amounts.ChangeAll(windows)
	}
	earlier, _ := policy.ParseAmounts(old) // anything else is left from a removed policy
	return policy.Settled{Text: amounts.Over(earlier, windows).String()}, err
}

// hasAmounts reports whether some period of a stored text has the form of an override of a limit in code.
func hasAmounts(stored string) bool {
	for text, until := expiry.Active(stored, time.Time{}); ; text, until = expiry.Active(stored, until) {
		if isAmounts := policy.IsAmounts(text); isAmounts || until.IsZero() {
			return isAmounts
		}
	}
}

// resolveUnderPolicy is resolve for the name of a policy. If that has replaced a limit in code, the copies follow
// the change, so that it keeps applying if the policy is removed. isSeen is set if some node has seen that limit.
func (o *Overrides) resolveUnderPolicy(set *rules.Set, k *policy.KeyLimits, was string, isSeen bool, c *plannedChange) error {
	// The overrides of any policy can be unlimited, and those should not need the owners of all copies.
	hadAmount := hasAmounts(was) && (strings.Contains(was, `"rate"`) || strings.Contains(was, `"quota"`))
	isSeen = isSeen || o.rules.Counters.Inline.All()[k.Policy] != nil
	if set.Replacement(k.Policy) != nil && (isSeen || hadAmount) {
		c.copies, _ = o.copiesOf(requestFor(k)) // a policy may have no key, but a limit in code has one
		c.isInCode = c.copies != nil
	}
	err := o.resolve(set, k, was, c)
	if !hasAmounts(was) && !hasAmounts(c.stored) {
		c.copies = nil
	}
	return err
}

// appendCopies appends the copies of a stored text. They have the number of the original, so that concurrent
// changes end the same at every bucket.
func appendCopies(all []protocol.Entry, of bucket.ID, number uint64, stored string) []protocol.Entry {
	text := ""
	if hasAmounts(stored) {
		text = table.CopyMark + stored
	}
	for _, id := range rules.OtherInlineBuckets(of) {
		all = append(all, protocol.Entry{ID: id, Number: number, Text: text})
	}
	return all
}

// writeCopies stores the copies of the changes in a batch that have succeeded.
func (o *Overrides) writeCopies(ctx context.Context, b *overrideBatch) {
	var copies []protocol.Entry
	var results []*policy.KeyResult // for each copy
	last := make(map[bucket.ID]bool)
	for i, c := range slices.Backward(b.changes) {
		planned, r := &b.planned[b.indexes[i]], &b.results[b.indexes[i]]
		if planned.copies == nil || r.Err != nil || last[c.ID] { // a later change of a key includes the earlier ones
			continue
		}
		last[c.ID] = true
		copies = appendCopies(copies, *planned.copies, r.Number, c.Text)
		for len(results) < len(copies) {
			results = append(results, r)
		}
	}
	if len(copies) == 0 {
		return
	}
	for i, written := range o.store.Set(ctx, copies) {
		if r := results[i]; written.Err != nil && !errors.Is(written.Err, keystore.ErrSuperseded) {
			r.Err = cmp.Or(r.Err, fmt.Errorf("the change may not apply to all windows until you repeat it: %w", written.Err))
		}
	}
}

// pruneCopies gives the copies of pruned overrides their new text. Checks do not depend on it, because a copy has
// the expiry too. So the copies of a secret key, which is not stored, stay until its next change.
func (o *Overrides) pruneCopies(ctx context.Context, pruned []keystore.Expired, now time.Time) {
	var copies []protocol.Entry
	for _, e := range pruned {
		_, err := o.rules.Load().Rule(e.Key.Policy)
		isOnlyPolicy := err == nil && (o.rules.Counters.Inline.All()[e.Key.Policy] == nil || !o.cl.Finalized(cluster.Version8))
		if isOnlyPolicy || e.Key.Secret != nil || !hasAmounts(e.Text) {
			continue
		}
		if of, err := o.copiesOf(&policy.Request{Policy: e.Key.Policy, Parts: e.Key.Parts}); err == nil {
			copies = appendCopies(copies, *of, e.Number+1, expiry.Load(e.Text, now).Stored())
		}
	}
	if len(copies) > 0 {
		o.store.Set(ctx, copies)
	}
}
