package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/ring"
)

const (
	// probeTimeout bounds one attempt to contact the seeds or the members.
	probeTimeout = 5 * time.Second
	// discoverInterval is how often a node that waits to be found looks for members.
	discoverInterval = 250 * time.Millisecond
)

// Membership is the part of node.Membership that Preflight uses.
type Membership interface {
	Members() []ring.Member
	Join(ctx context.Context) (others int, err error)
}

// NeedsPreflight reports whether the store holds data below cluster.Oldest. Its cluster may still be
// running, so the node must write nothing that older releases read before Preflight has passed.
func (m *Manager) NeedsPreflight() bool { return m.oldData }

// Preflight returns an error that names the steps to take if the node's cluster is too old to join. Call it
// before the node takes part in the ownership protocol.
//
// A node whose only seed is itself cannot look for its cluster, so it waits up to seedWait to be found.
func (m *Manager) Preflight(ctx context.Context, membership Membership, seedWait time.Duration) error {
	others := make(map[string]ring.Member)
	discover := func() (done bool) {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		_, err := membership.Join(ctx)
		for _, member := range membership.Members() {
			if member.ID != m.cl.Name {
				others[member.ID] = member
			}
		}
		return len(others) > 0 || err != nil
	}
	if !discover() && seedWait > 0 {
		m.cl.Log.Info("the data directory is from a cluster of an older release, so this node waits to see whether that "+
			"cluster still runs; start the other nodes; if there are none, it continues after the timeout", "timeout", seedWait)
		waiting, cancel := context.WithTimeout(ctx, seedWait)
		defer cancel()
		_ = clock.Await(waiting, discoverInterval, discover) // if nobody comes, the cluster has stopped
	}
	if err := ctx.Err(); errors.Is(err, context.Canceled) { // after a mere deadline, the node starts anyway
		return fmt.Errorf("look for the cluster of the stored data: %w", err)
	}
	if m.probe(ctx, others) {
		return nil
	}
	return m.Blocked()
}

// probe connects to each member once, which records those that are too old. It reports whether one of
// the others is active, and so belongs to a cluster that this node can join.
func (m *Manager) probe(ctx context.Context, members map[string]ring.Member) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	active, _ := cluster.FanOut(slices.Collect(maps.Keys(members)), func(id string) (bool, error) {
		member := members[id]
		conn, err := m.cl.Dial(ctx, member.Peer)
		if err == nil {
			conn.Close()
		} else if why := whyTooOld(err); why != "" {
			err = m.refuse(id, member.Boot, why)
		}
		return member.State == ring.Active, err
	})
	return slices.Contains(slices.Collect(maps.Values(active)), true)
}
