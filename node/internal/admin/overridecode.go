package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

// windowsInCode returns the windows of those names in keys that are limits in code, and no policies.
func (o *Overrides) windowsInCode(ctx context.Context, set *rules.Set, keys ...policy.KeyLimits) map[string][]bucket.Limit {
	names := make(map[string]bool)
	for i := range keys {
		if _, seen := names[keys[i].Policy]; !seen {
			_, err := set.Rule(keys[i].Policy)
			names[keys[i].Policy] = err != nil
		}
	}
	var unknown []string
	for name, isUnknown := range names {
		if isUnknown && name != rules.TokenRates {
			unknown = append(unknown, name)
		}
	}
	return o.inCode(ctx, unknown...)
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
	rates := slices.DeleteFunc(slices.Clone(windows), func(l bucket.Limit) bool { return policy.IsQuotaInCode(&l) })
	return policy.Settled{Text: amounts.Over(earlier, len(rates) == 1).String()}, err
}

// hasAmounts reports whether a stored text has the form of an override of a limit in code.
func hasAmounts(stored string) bool {
	first, _ := expiry.Active(stored, time.Time{})
	return policy.IsAmounts(first)
}

// dropCopies makes a change under a policy remove the copies of an override that was set before the policy
// replaced the limit in code. They would apply again if the policy were removed.
func (o *Overrides) dropCopies(k *policy.KeyLimits, was string, c *plannedChange) {
	first, _ := expiry.Active(was, time.Time{})
	amounts, err := policy.ParseAmounts(first)
	// The overrides of policies can be unlimited too, and should not need the owners of all copies.
	if err == nil && (!amounts.Unlimited || o.rules.Counters.Inline.All()[k.Policy] != nil) {
		c.copies, _ = o.copiesOf(requestFor(k)) // a policy may have no key, but a limit in code has one
	}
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
		text := ""
		if planned.isInCode {
			text = c.Text
		}
		copies = appendCopies(copies, *planned.copies, r.Number, text)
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
		if err == nil || e.Key.Secret != nil || !hasAmounts(e.Text) {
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
