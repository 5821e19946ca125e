package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/bans"
	"github.com/drossel-dev/drossel/node/internal/engine/readings"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// levelTimeout is how long a report waits for an owner.
const levelTimeout = 2 * time.Second

// Report returns the usage and the ban of a key. It changes nothing, and does not count as a check.
func (e *Engine) Report(ctx context.Context, r *rules.Rule, req policy.Request) (report readings.Report, err error) {
	req.CheckOnly, req.Refund = true, false
	plans := r.Plans(&req)
	if shadow := &report.Shadow; plans.Shadow != nil {
		var k rules.Key
		shadow.Plan = plans.Shadow
		if k, shadow.Err = e.Locate(shadow.Plan, &req); shadow.Err == nil {
			shadow.Limits, shadow.Err = e.Read(ctx, k)
		}
	}
	pl := plans.Enforced
	if pl == nil {
		return report, nil
	}
	k, err := e.Locate(pl, &req)
	if err == nil && !pl.IsStrict() {
		if report.Override, err = e.storedOverride(ctx, pl, k.ID); err == nil && report.Override != "" {
			pl, err = r.Override(report.Override, pl)
		}
	}
	// Without a plan, the override has made the key unlimited.
	if pl == nil || err != nil {
		return report, err
	}
	k.Plan = pl.For(&req)
	report.Plan = k.Plan
	if report.Limits, err = e.Read(ctx, k); err != nil || r.Ban(rules.Enforced) == nil {
		return report, err
	}
	ban, err := e.Read(ctx, rules.Key{Plan: r.Ban(rules.Enforced), ID: bans.ID(k.ID), Partition: k.Partition})
	if err == nil {
		report.Ban = ban[0].ResetAfter
	}
	return report, err
}

// storedOverride asks the owner for the text of a key's override, which is "" if it has none.
func (e *Engine) storedOverride(ctx context.Context, pl *rules.Plan, id bucket.ID) (string, error) {
	read := e.store.Get
	if !pl.Inline && pl.Policy.CreditLimit() >= 0 { // a balance without its top-ups would be wrong
		read = e.store.Find
	}
	override, _, err := read(ctx, id)
	return override.Text, err
}

// Read reads the usage of a key, and retries while it moves to another owner.
func (e *Engine) Read(ctx context.Context, k rules.Key) ([]bucket.Reading, error) {
	const retryInterval = 50 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, levelTimeout+e.cl.TakeoverSlack())
	defer cancel()
	for {
		all, err := e.reader.Read(ctx, k)
		switch {
		case err == nil:
			return all, nil
		// A key in Redis does not move, so a retry would not help.
		case k.Plan.IsStrict() || e.cl.Sleep(ctx, retryInterval) != nil:
			return nil, errUnreadable
		}
	}
}

var errUnreadable = fmt.Errorf("%w: the key's owner or Redis is unreachable, or its limits are changing: try again",
	policy.ErrUnavailable)

// sampleLevel looks at one limit of a key. The key may have been checked against another tier since, so
// the look must not apply its limits.
func (e *Engine) sampleLevel(ctx context.Context, of rules.Key, limit int) (policy.Decision, error) {
	return e.lookAt(ctx, key{Key: of, keyRequest: keyRequest{passive: true}}, limit, 1)
}

// lookAt asks whether cost fits one limit of a key. It consumes nothing, and does not count as a check.
func (e *Engine) lookAt(ctx context.Context, k key, limit int, cost int64) (d policy.Decision, err error) {
	of := k.Key
	k.op = opLook
	k.shadow = true
	k.until = e.cl.Elapsed() + levelTimeout + e.cl.Slack()
	k.Cost, k.Each = cost, make([]int64, len(of.Plan.Limits))
	// Only this limit has a cost, so it is the one that answers.
	k.Each[limit] = cost
	d, err = e.askStandalone(ctx, &k)
	// The answer is useless if it comes from a fallback, or describes an override or another limit.
	if err == nil && (d.Degraded || k.switched || d.LimitName != of.Plan.Limits[limit].Name) {
		err = errUnreadable
	}
	return d, err
}

// askStandalone asks Redis or the owner about a key outside of any request, and waits until
// k.until.
func (e *Engine) askStandalone(ctx context.Context, k *key) (d policy.Decision, err error) {
	req := policy.Request{CheckOnly: k.op == opLook}
	if k.Plan.IsStrict() {
		err = e.askRedisOrFallBack(ctx, k, &req, k.until, &d)
	} else {
		e.askOwner(ctx, k, &d)
		err = e.finish(ctx, k, &req, &d)
	}
	return d, err
}
