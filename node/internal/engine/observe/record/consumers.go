package record

import (
	"context"
	"math/bits"
	"math/rand/v2"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/denials"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

const (
	// One in watchOneIn checks may trigger a look at the key's other limits.
	watchOneIn = 8
	// watchPause limits these looks to 20 keys a second.
	watchPause = 50 * time.Millisecond
	// minSpan is the shortest period that is tallied together, and that a denial looks back on.
	minSpan = 30 * time.Second
)

// Wants reports whether Admitted could record anything about a decision. It is cheap enough for
// every check.
func (r *Denials) Wants(pl *rules.Plan, d *policy.Decision) bool {
	return r.Log() != nil && (halfUsed(d) || len(pl.Limits) > 1)
}

func halfUsed(d *policy.Decision) bool { return d.Remaining < d.Limit-d.Remaining }

// Admitted tallies who consumes the limits of a key that are more than half used. A decision describes
// only one limit, so the others are looked at in the background now and then.
func (r *Denials) Admitted(k *rules.Key, req *policy.Request, d *policy.Decision) {
	pl := k.Plan
	if !r.Wants(pl, d) || pl.Inline {
		return
	}
	var limits uint16 // a bit for each that is more than half used
	if len(pl.Limits) > 1 {
		if limits = r.watch(k); !halfUsed(d) && limits == 0 {
			return
		}
	}
	if r.Log().Names.Wants(k.ID) && len(pl.Policy.Key) > 0 {
		r.Log().Names.Learn(k.ID, pl.Policy.KeyText(req), time.Now().Add(d.Window))
	}
	if req.Attributes == nil { // nothing tells consumers apart
		return
	}
	if oneIn := sampleOneIn(d.Limit, k.Cost); rand.Int64()&(oneIn-1) == 0 {
		r.tally(k, req, d, limits, oneIn)
	}
}

// sampleOneIn returns n, a power of two up to 256: one request in n is tallied. That leaves at least a
// thousand samples for half of a limit, so shares are accurate to a few percent and hot keys stay cheap.
func sampleOneIn(limit, cost int64) int64 {
	return 1 << min(max(bits.Len64(uint64(limit))-bits.Len64(uint64(cost))-12, 0), 8)
}

func (r *Denials) tally(k *rules.Key, req *policy.Request, d *policy.Decision, limits uint16, weight int64) {
	pl := k.Plan
	if described := pl.LimitNamed(d.LimitName); described >= 0 { // the decision is newer than the last look
		limits &^= 1 << described
		if halfUsed(d) {
			limits |= 1 << described
		}
	}
	now, who := time.Now(), consumerOf(pl.Policy, req)
	for ; limits != 0; limits &= limits - 1 {
		i := bits.TrailingZeros16(limits)
		if i >= len(pl.Limits) || k.CostOf(i) == 0 {
			continue
		}
		l, tokens := &pl.Limits[i], weight*k.CostOf(i)
		if limit := (denials.Limit{Key: k.ID, Policy: pl.Name, Name: l.Name}); !r.Log().Count(now, limit, &who, tokens) {
			_, ends := spanOf(&l.Limit, now)
			r.Log().Open(now, ends, l.Window(), limit, pl.Policy.KeyText(req))
			r.Log().Count(now, limit, &who, tokens)
		}
	}
}

// spanOf returns the time from which usage counts against a limit, and the end of a tally that
// begins now.
func spanOf(l *bucket.Limit, now time.Time) (since, ends time.Time) {
	if l.Window() > minSpan && (l.Algorithm == bucket.CalendarWindow || l.Algorithm == bucket.FixedWindow) {
		w := l.WindowAt(now.UnixNano())
		return time.Unix(0, w.Start), time.Unix(0, w.End)
	}
	return now.Add(-max(l.Window(), minSpan)), now.Add(max(l.Window()/4, minSpan))
}

// consumerOf returns the attributes by which consumers are told apart.
func consumerOf(p *policy.Policy, req *policy.Request) denials.Request {
	r := denials.Request{Route: p.Public(req, "route"), Model: policy.ModelName(p.Public(req, "model"))}
	for _, name := range [...]string{"caller", "user", "ip"} {
		if r.Caller = p.Public(req, name); r.Caller != "" {
			break
		}
	}
	return r
}

// watch returns the limits of a key that were more than half used at the last look, and requests
// another look if one is due.
func (r *Denials) watch(k *rules.Key) (limits uint16) {
	if rand.Uint32()%watchOneIn == 0 && len(r.toWatch) == 0 && !k.Plan.IsStrict() && r.Log().IsDue(k.ID, r.cl.Elapsed()) {
		select {
		case r.toWatch <- rules.Key{Plan: k.Plan, ID: k.ID, Partition: k.Partition}:
		default:
		}
	}
	return r.Log().Beyond(k.ID)
}

// watchKeys looks at the long limits of busy keys and expires old records, until ctx ends.
func (r *Denials) watchKeys(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-r.started:
	}
	expiry := clock.NewTicker(time.Minute)
	defer expiry.Stop()
	keys, pause := r.toWatch, (<-chan time.Time)(nil)
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-expiry.C:
			expiry.Next()
			r.Log().Expire(now)
		case <-pause:
			keys = r.toWatch
		case k := <-keys:
			if r.Log().IsDue(k.ID, r.cl.Elapsed()) {
				r.Log().RecordSample(k.ID, r.cl.Elapsed(), r.halfUsedLimits(ctx, k))
				keys, pause = nil, time.After(watchPause)
			}
		}
	}
}

func (r *Denials) halfUsedLimits(ctx context.Context, k rules.Key) (limits uint16) {
	for i := range k.Plan.Limits {
		if k.Plan.Limits[i].Window() <= minSpan || k.Plan.Policy.Lacks(i) {
			continue
		}
		if d, err := r.cfg.Look(ctx, k, i); err == nil && halfUsed(&d) {
			limits |= 1 << i
		}
	}
	return limits
}
