package identity

import (
	"context"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
)

// What was admitted can be finished: a refund or a late charge reaches its bucket even if the API key has
// stopped working, or the customer was suspended.

// declaresEnd reports whether req says that it accounts for an earlier request.
func declaresEnd(req *policy.Request) bool { return req.Refund || req.Phase == policy.Completion }

// mayBeLateCharge reports whether req has the form of a charge for a policy with cost.after: it states a
// cost. A caller that would wait, as a middleware does, asks for an admission instead.
func mayBeLateCharge(op Operation, req *policy.Request) bool {
	statesCost := req.Cost > 0 || len(req.Costs) > 0
	asksAdmission := op == Reserve || req.CheckOnly || req.Phase == policy.Admission || req.MaxWait != 0
	return statesCost && !asksAdmission && req.Limit == nil
}

// isLateCharge reports whether an identified request only charges policies with cost.after.
func isLateCharge(op Operation, set *rules.Set, req *policy.Request) bool {
	return mayBeLateCharge(op, req) && set.OnlyCharges(req)
}

// verifyEnded is asked about a key with the verdict v, which is not valid. If req finishes an earlier
// request, and the key has worked until recently, it returns the key as valid.
func (a *apiKeys) verifyEnded(
	ctx context.Context, op Operation, set *rules.Set, req *policy.Request, v policy.KeyVerdict,
) (*policy.APIKey, policy.KeyVerdict) {
	if !declaresEnd(req) && !mayBeLateCharge(op, req) {
		return nil, v
	}
	k, err := a.findEnded(ctx, set, req, v)
	if err != nil && declaresEnd(req) {
		return nil, policy.KeyUnchecked
	}
	if k == nil || !k.IsFor(req) || a.cl.TimeOfDay().Sub(k.ExpiresAt) >= apikeys.FinishWithin {
		return nil, v
	}
	identified := *req
	identified.Identify(k)
	if !declaresEnd(req) && !isLateCharge(op, set, &identified) {
		return nil, v
	}
	return k, policy.KeyValid
}

// findEnded returns the key of req if it has expired or was revoked, with that time in ExpiresAt.
func (a *apiKeys) findEnded(
	ctx context.Context, set *rules.Set, req *policy.Request, v policy.KeyVerdict,
) (*policy.APIKey, error) {
	text := req.Attributes[set.Policies.APIKeys().Attribute]
	hash := policy.HashKey(text)
	switch v {
	case policy.KeyExpired:
		return a.find(ctx, set, text).Key, nil
	case policy.KeyUnknown:
		return a.removed.Find(hash), nil
	case policy.KeyRevoked:
		if k := a.removed.Find(hash); k != nil {
			return k, nil
		}
		id := a.storeID(hash)
		ctx, cancel := context.WithTimeout(ctx, a.cl.LookupTimeout(ctx, a.cl.PartitionOf(id)))
		defer cancel()
		k, err := a.store.RevokedKey(ctx, id)
		if k != nil && req.Ago > 0 {
			noteChange(set, hash, rules.AnyTier, k.CreatedAt, req.Ago)
		}
		return k, err
	}
	return nil, nil
}

// noteChange notifies the rules if a tier that a key left at the given time may have applied to a check.
func noteChange(set *rules.Set, h policy.KeyHash, tier string, at time.Time, checkedAgo time.Duration) {
	if ago := time.Since(at) - apikeys.UsableFor; ago < checkedAgo {
		set.NoteFormerTier(h, tier, ago)
	}
}

// needsNoKey reports whether a request may lack a required API key. An inline limit has no customer, and
// a refund with an explicit key names its own. Package access keeps remote callers from the latter.
func needsNoKey(req *policy.Request) bool {
	hasKey := req.Key != "" || req.Parts != nil
	return req.Limit != nil || (req.Refund && hasKey)
}
