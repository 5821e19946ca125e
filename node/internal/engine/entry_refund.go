package engine

import (
	"context"
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

var (
	errRefundAPIKey = fmt.Errorf("%w: nothing was refunded, because the API key is missing or not valid: "+
		"send the attributes of the check, or refund by the customer's ID", policy.ErrInvalid)
	errRefundKey = fmt.Errorf("%w: nothing was refunded, because a part of the key is missing: "+
		"send the attributes of the check", policy.ErrInvalid)
	// Unlike policy.ErrUnavailable, this does not make clients repeat a call that may have been applied.
	errRefundUnconfirmed = fmt.Errorf("the refund is not confirmed, because a node or Redis has not answered; "+
		"it is safe to repeat if it has a request ID: %w", context.DeadlineExceeded)
)

// refundError returns the error of a refund that was decided as d, or nil if it was applied.
func refundError(d *policy.Decision) error {
	switch {
	case d.Degraded:
		return errRefundUnconfirmed
	case d.DecidedBy == policy.InvalidAPIKey:
		return errRefundAPIKey
	case d.DecidedBy == policy.MissingKey:
		return errRefundKey
	}
	return nil
}

// confirmRefund sets *err, unless it is set, if a refund without a request ID was not applied.
func confirmRefund(d *policy.Decision, err *error) {
	if *err == nil {
		*err = refundError(d)
	}
}

// confirmRefunds is confirmRefund for each such refund among reqs.
func confirmRefunds(reqs []policy.Request, results []policy.Result) {
	for i := range reqs {
		if reqs[i].Refund && reqs[i].ID == "" {
			confirmRefund(&results[i].Decision, &results[i].Err)
		}
	}
}

// refundAcrossRevisions decides and meters a refund whose check may have had other keys or another bill.
// named and replaced are as for match.
func (e *Engine) refundAcrossRevisions(
	ctx context.Context, set *rules.Set, named *rules.Rule, replaced []string, req *policy.Request, d *policy.Decision,
) error {
	ls, err := e.match(ctx, set, named, replaced, req, false, d, nil)
	if err == nil && ls != nil {
		err = e.refundLegs(ctx, ls, req, d)
	}
	if err != nil {
		return err
	}
	return e.bill(ctx, set, named, replaced, req, d)
}

// refundLegs refunds the keys that a request has had under every policy revision since its check. The
// other keys may not have been charged, and get nothing back.
func (e *Engine) refundLegs(ctx context.Context, ls legs, req *policy.Request, d *policy.Decision) error {
	for set := range e.Rules.Former(req.Ago) {
		former := e.formerLegs(ctx, set, req, false)
		for i := range ls {
			if l := &ls[i]; !l.Plan.Inline && !former.has(l.ID) {
				l.notCharged, l.once = true, 0 // nothing is applied, so the owner need not remember it
				_ = l.price(&l.req)            // cannot fail
			}
		}
	}
	return e.checkAttempt(ctx, &attempt{legs: ls}, d)
}
