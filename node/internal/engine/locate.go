package engine

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/reservations"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
)

// Stage 3 finds the bucket and the cost of each key.

// cacheOneIn is the sampling rate of the plan's cache: one in this many checks adds its key. That is
// rare enough for one-off keys to cost nothing, and frequent enough to cache hot keys.
const cacheOneIn = 256

// locate fills in the bucket, the cost and the operation of a request under a plan.
func (e *Engine) locate(ctx context.Context, k *key, pl *rules.Plan, req *policy.Request) (err error) {
	if err := pl.Policy.CheckAddress(req); err != nil {
		return err
	}
	k.Plan = pl
	k.op = operationOf(req)
	// A simulated look should change nothing, so it is passive, unless its key could be paused.
	if k.simulated = req.Simulated && req.CheckOnly; k.simulated {
		k.passive = pl.Policy == nil || !pl.Policy.Pausable // a passive look does not see a pause
	}
	// A real check may follow a look at the limit on invalid API keys, and is recorded in its
	// place.
	k.preliminary = req.CheckOnly && countsGuesses(e.Rules.Load(), pl)
	if pl.IsFlat(req) { // nearly always
		k.Cost = max(req.Cost, 1)
	} else if err = k.price(req); err != nil {
		return err
	} else if isEnforced := !k.shadow && !k.passive; isEnforced && k.isCharge() && e.Backlogs.refuses(k) {
		return reservations.ErrBacklog
	}
	if req.Refund || req.Ago != 0 {
		if err := rules.CheckRefund(req); err != nil {
			return err
		}
		k.hasAgo, k.takenAt = req.Ago != 0, e.cl.Now()-bucket.Instant(min(req.Ago, rules.MaxAgo))
	}
	// Older versions gave these keys other buckets, whose usage may have to be moved.
	if pl.ByAPIKey || pl.ByModel {
		return e.legacyKeys.locate(ctx, k, req)
	}
	var cacheAs string
	if pl.Keys != nil {
		cacheAs = pl.Policy.SoleKey(req)
		if known := pl.Keys.Find(cacheAs); known != nil {
			k.ID, k.Partition = known.ID, known.Partition
			return nil
		}
	}
	return e.hash(ctx, k, req, cacheAs)
}

// hash computes the bucket of a key, and now and then caches it under cacheAs.
func (e *Engine) hash(ctx context.Context, k *key, req *policy.Request, cacheAs string) (err error) {
	pl := k.Plan
	var buf [128]byte
	var text []byte
	if pl.Inline {
		text, err = policy.AppendInlineKey(buf[:0], pl.Policy, req)
	} else {
		text, err = pl.Policy.AppendKey(buf[:0], req)
	}
	if err != nil {
		return err
	}
	k.ID = e.cl.BucketID(text)
	if pl.Inline {
		e.legacyKeys.locateInline(ctx, k)
	}
	k.Partition = e.cl.PartitionOf(k.ID)
	// An older version may have counted this spelling of the key in a bucket of its own, whose
	// usage must move to the bucket of the folded key.
	if pl.Policy != nil && !k.passive && apikeys.WasUnfolded(e.cl, pl.Policy, req) {
		if pl.Inline {
			e.legacyKeys.unfoldInline(ctx, k, req)
		} else {
			e.legacyKeys.moveOnce(ctx, k, req)
		}
		return nil // it is not cached, so that a move that has failed is repeated
	}
	if cacheAs != "" && rand.Uint32()%cacheOneIn == 0 {
		pl.Keys.Learn(cacheAs, k.ID, k.Partition)
	}
	return nil
}

// Locate returns the bucket and the cost of a request under a plan.
func (e *Engine) Locate(pl *rules.Plan, req *policy.Request) (rules.Key, error) {
	var k key
	err := e.locate(context.Background(), &k, pl, req)
	return k.Key, err
}

// chargeTTL is how long an owner remembers a charge, which is retried if its answer was lost.
const chargeTTL = 10 * time.Second

// lateChargeTTL is the same for a charge in the outbox, whose retries may be many seconds apart.
const lateChargeTTL = time.Minute

func newCharge() *booking.Request {
	return new(reservations.ChargeOp(rand.Uint64(), chargeTTL))
}

// price computes the cost of a request under k.Plan. Limits that are waived cost nothing.
func (k *key) price(req *policy.Request) error {
	err := k.priceInFull(req)
	if k.waiver != nil && err == nil {
		k.applyWaiver()
	}
	return err
}

// priceInFull is price without the key's waiver.
//
// A policy with cost.after is asked twice for each request. Before the request runs, a look checks that
// its limits have anything left. Afterwards the whole cost is charged, into debt if necessary, so that
// the next look is denied. To the owner, that charge is a settlement without a reservation. In the phase
// policy.Admission, the first step also takes the part of the cost that is already known, if any.
func (k *key) priceInFull(req *policy.Request) (err error) {
	pl := k.Plan
	if pl.IsFlat(req) {
		k.Cost, k.Each = max(req.Cost, 1), nil
		return nil
	}
	// The refund's check did not have this key, so nothing is returned.
	if k.notCharged {
		k.Cost, k.Each = 0, pl.AllCosts(0, nil)
		return nil
	}
	k.Cost, k.Each, err = pl.Costs(req)
	switch {
	case err != nil || !pl.After || req.Refund: // only the checks of a policy with cost.after need more
	case req.CheckOnly:
		k.Cost, k.Each = pl.LookAfter(req, k.Cost, k.Each)
	case req.Phase == policy.Admission && req.ID == "":
		if k.Cost == 0 && k.hold == nil {
			k.op = opLook
		}
		k.Cost, k.Each = pl.LookAfter(req, k.Cost, k.Each)
	case k.booking == nil: // the request has run, so its cost is charged
		k.booking = newCharge()
	}
	return err
}

// consultCaches applies the override that this node knows for a key, and repeats a recent decision if
// its policy is sampled. Either may decide the check.
func (e *Engine) consultCaches(k *key, req *policy.Request, d *policy.Decision) error {
	if err := e.applyKnownOverride(k, req, d); err != nil || k.done() {
		return err
	}
	if sampler := k.Plan.Sampler; sampler != nil && k.op == opTake {
		var isRepeated bool
		if k.Sampled, isRepeated = sampler.Repeat(k.ID, e.cl.Elapsed(), k.Cost, d); isRepeated {
			k.state = keyDecided
			k.count(d.Allowed, rules.BySample)
		} else {
			k.Cost, k.sampler = k.Cost+k.Sampled, sampler
		}
	}
	return nil
}
