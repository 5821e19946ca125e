package engine

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/queues"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
)

// A per-key override is stored with the key's bucket (see package keystore), so only the owner
// knows for certain which limits apply. If a check arrives with different limits, the owner answers
// with the text of the override, and the node retries. The node caches the text, so that later
// checks carry the right limits.

// maxSwitches bounds how often one check is retried with different limits. More than one retry is needed
// only if the override changes meanwhile, as it does in a burst of top-ups.
const maxSwitches = 32

// CachedOverride returns the plan that replaces pl for a key, as its owner last reported. override
// is nil if the key is unlimited. ok is false if no override is cached.
func (e *Engine) CachedOverride(pl *rules.Plan, id bucket.ID) (override *rules.Plan, ok bool, err error) {
	if !pl.TakesOverrides() || e.overrides.IsEmpty() {
		return nil, false, nil
	}
	cached, ok := e.overrides.Find(id)
	if ok {
		override, err = pl.WithOverride(cached.Text)
	}
	return override, ok, err
}

// applyKnownOverride switches to the cached override of a key. If that makes the key unlimited, the
// check is decided.
func (e *Engine) applyKnownOverride(k *key, req *policy.Request, d *policy.Decision) error {
	if e.overrides.IsEmpty() || k.switched || k.unlimited { // there is none, or it is applied already
		return nil
	}
	if !k.Plan.TakesOverrides() {
		return nil
	}
	cached, ok := e.overrides.Find(k.ID)
	if !ok {
		return nil
	}
	override, err := k.Plan.WithOverride(cached.Text)
	if err != nil {
		return nil // ask the owner again
	}
	// The checks of an unlimited key do not reach its owner, which could report a change. So that override
	// is trusted only for a while, and not at all if asking the owner needs no message.
	if override == nil && (e.cl.Elapsed()-cached.Reported >= keystore.UnlimitedFor || e.cl.View().Owns(k.Partition)) {
		return nil
	}
	return e.switchPlan(k, k.Plan, override, req, d)
}

// markStale notes that the owner answered with the text of the key's override.
func (e *Engine) markStale(k *key, text string) {
	k.state = keyStale
	k.override = text
	e.overrides.Learn(k.ID, text, e.cl.Elapsed())
	e.counters.otherLimits.Add(1)
}

// applyReportedOverride prepares a stale key for asking again, or decides it.
func (e *Engine) applyReportedOverride(k *key, req *policy.Request, d *policy.Decision) (err error) {
	base := k.base
	if base == nil {
		base = k.Plan
	}
	k.state = keyOpen
	k.switches++
	// An empty text means that the override is gone, so base applies again. If the reported limits
	// cannot be used, the fallback decides under base.
	override, usable := base, base.TakesOverrides() && k.switches <= maxSwitches
	if usable && k.override != "" {
		if override, err = base.WithOverride(k.override); err != nil { // no memory for its limits
			override, usable = base, false
		}
	}
	if err = e.switchPlan(k, base, override, req, d); err == nil && !usable {
		e.fallBack(k, d)
	}
	return err
}

// switchPlan prices a key by an override of base, or admits it if the override is nil.
func (e *Engine) switchPlan(k *key, base, override *rules.Plan, req *policy.Request, d *policy.Decision) error {
	k.base = base
	if override == nil {
		e.admitUnlimited(k, d)
		return nil
	}
	k.Plan = override.For(req)
	k.switched = true
	k.Sampled = 0
	if err := k.price(req); err != nil {
		return err
	}
	if k.hold != nil {
		k.hold.costs = k.Plan.AllCosts(k.Cost, k.Each)
	}
	return nil
}

// admitUnlimited decides a key whose override removes its limits.
func (e *Engine) admitUnlimited(k *key, d *policy.Decision) {
	*d = policy.Decision{Allowed: true, DecidedBy: policy.Exempt, Policy: k.Plan.Name, Node: e.cl.Name}
	k.state = keyDecided
	k.unlimited = true
	k.hold = nil
	e.counters.exempt.Add(1)
	if !k.deferred && !k.shadow {
		k.see()
	}
}

// awaitsOverride reports whether l is a concurrency limit that has to wait for another leg of the
// request to learn the key's override. The override is stored with the key's other buckets, so the
// owner of the slots cannot check it.
func (l *leg) awaitsOverride() bool {
	if l.part != rules.InFlight || l.Plan.Protects {
		return false
	}
	other := l.Plan.Rule.Plans(&l.req).Enforced
	return other != nil && !other.IsStrict() && other.Policy.Applies(&l.req)
}

// applySlotOverride gives the leg of a concurrency limit the plan that its key's override prescribes.
func (e *Engine) applySlotOverride(ctx context.Context, l *leg) error {
	pl, err := e.slotPlan(ctx, l)
	switch {
	case err != nil:
		return err
	case pl == nil: // the key has no concurrency limit
		l.unlimited, l.booking = true, nil
		l.d = policy.Decision{Allowed: true, DecidedBy: policy.Exempt, Policy: l.Plan.Name, Node: e.cl.Name}
		l.yieldIfUnlimited()
	case pl != l.Plan:
		l.Plan = pl
		return l.price(&l.req)
	}
	return nil
}

// slotPlan returns the plan for the concurrency limits of a leg's key, or nil if they are unlimited.
func (e *Engine) slotPlan(ctx context.Context, l *leg) (*rules.Plan, error) {
	r := l.Plan.Rule
	if l.base == nil {
		l.base = l.Plan
	}
	if l.Plan.Protects { // no override changes a learned limit
		return l.base, nil
	}
	id, err := apikeys.BucketID(e.cl, r.Policy, &l.req)
	if err != nil {
		return nil, err
	}
	l.overrideID = id
	if l.awaitsOverride() { // another leg has asked that owner
		return e.knownSlotPlan(l.base, l.overrideID), nil
	}
	return e.storedSlotPlan(ctx, l.base, l.overrideID), nil
}

// storedSlotPlan is knownSlotPlan after asking the owner for the override.
func (e *Engine) storedSlotPlan(ctx context.Context, base *rules.Plan, id bucket.ID) *rules.Plan {
	e.learnOverride(ctx, id)
	return e.knownSlotPlan(base, id)
}

// learnOverride caches the override of a key, if its owner answers in time.
func (e *Engine) learnOverride(ctx context.Context, id bucket.ID) {
	ctx, cancel := context.WithTimeout(ctx, e.cl.LookupTimeout(ctx, e.cl.PartitionOf(id))/2)
	defer cancel()
	if stored, _, err := e.store.Get(ctx, id); err == nil {
		e.overrides.Learn(id, stored.Text, e.cl.Elapsed())
	}
}

// knownSlotPlan applies the cached override of a key to its concurrency limits. nil is unlimited.
func (e *Engine) knownSlotPlan(base *rules.Plan, id bucket.ID) *rules.Plan {
	if override, known := e.overrides.Find(id); known {
		if pl, err := base.Rule.OverrideInFlight(override.Text, base); err == nil {
			base = pl
		}
	}
	if base == nil || base.LacksAll() {
		return nil
	}
	return base
}

// An overrideWatch tells requests in a queue that the override of their key has changed or expired.
type overrideWatch struct {
	e      *Engine
	recent sync.Map // the IDs whose override some request has just asked for
}

// isOutdated reports whether the leg's key has other limits than those that it waits under.
func (w *overrideWatch) isOutdated(ctx context.Context, l *leg) bool {
	if l.part == rules.InFlight {
		w.refresh(ctx, l.overrideID)
		pl := w.e.knownSlotPlan(l.base, l.overrideID)
		return pl == nil || pl.Group != l.Plan.Group
	}
	w.refresh(ctx, l.ID)
	base := cmp.Or(l.base, l.Plan)
	pl, cached, err := w.e.CachedOverride(base, l.ID)
	if !cached {
		pl = base
	}
	if err != nil || pl != nil && pl.For(&l.req).Group == l.Plan.Group {
		return false
	}
	if cached && pl != nil { // so that the next attempt applies it; the owner reports the other cases
		l.Plan, l.switched = base, false
	}
	return true
}

// refresh asks the owner for an override, once for all requests that wait.
func (w *overrideWatch) refresh(ctx context.Context, id bucket.ID) {
	if _, asked := w.recent.LoadOrStore(id, nil); !asked {
		w.e.learnOverride(ctx, id)
		time.AfterFunc(queues.RecheckInterval/2, func() { w.recent.Delete(id) })
	}
}
