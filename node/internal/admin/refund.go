package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/settings/audit"
	"github.com/drossel-dev/drossel/transport/access"
)

// RecordRefund audits a refund by a customer's ID, which can raise a balance as a top-up does. d and err are
// its result. An invalid request gets no record.
func (cs *Customers) RecordRefund(ctx context.Context, id string, req *policy.Request, d *policy.Decision, err error) {
	if errors.Is(err, policy.ErrInvalid) {
		return
	}
	r := audit.Record{Action: audit.CustomerRefund, Name: req.Policy, Key: []string{id}, After: describeRefund(req)}
	r.Outcome, r.Detail = outcomeOfWrite(err)
	if err == nil && d.Degraded {
		r.Outcome = audit.Partly
		r.Detail = "the key's owner has not confirmed the refund"
	}
	cs.log.Add(access.WhoOf(ctx), r)
}

func describeRefund(req *policy.Request) string {
	parts := []string{fmt.Sprint("cost ", max(req.Cost, 1))}
	for _, unit := range slices.Sorted(maps.Keys(req.Costs)) {
		parts = append(parts, fmt.Sprint(unit, " ", req.Costs[unit]))
	}
	if req.ID != "" { // tells a repetition from a second refund
		parts = append(parts, fmt.Sprintf("request %q", req.ID))
	}
	return "refund of " + strings.Join(parts, ", ")
}
