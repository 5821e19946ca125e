package node

import (
	"context"

	"github.com/drossel-dev/drossel/node/overview"
)

// UsageHistory returns the sums of a policy's usage events at all nodes, which need meter.Config.History.
// If some are unavailable it returns the rest, and Complete is false. The error wraps policy.ErrInvalid,
// also for more than 100,000 rows, policy.ErrUnknownPolicy or policy.ErrUnavailable.
func (n *Node) UsageHistory(ctx context.Context, q overview.HistoryQuery) (overview.UsageHistory, error) {
	return n.history.Report(ctx, q)
}
