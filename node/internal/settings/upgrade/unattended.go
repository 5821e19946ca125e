package upgrade

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/transport/access"
)

// A node that is embedded in a program has no command line. So it logs that its cluster is not
// finalized, and its configuration can finalize it.

// readyInterval is how often a node with Config.FinalizeAt asks the members what they support.
const readyInterval = 30 * time.Second

// logUnfinalized logs once which features are off, if this node is a member of an unfinalized cluster.
func (m *Manager) logUnfinalized() {
	own := m.state()
	if !own.Decided || own.Version == cluster.Latest || !m.isMember() || m.logged.Swap(true) {
		return
	}
	advice := fmt.Sprintf("when you no longer need to, run drossel upgrade finalize, or set Config.FinalizeVersion to %d",
		cluster.Latest)
	if m.cfg.FinalizeAt > own.Version {
		advice = "Config.FinalizeVersion will finalize it when all members are upgraded"
	}
	attrs := []any{"cluster_version", own.Version}
	if off := own.Version.Pending(); len(off) > 0 {
		attrs = append(attrs, "features_off", strings.Join(off, "; "))
	}
	m.cl.Log.Info("the upgrade is not finalized, so the cluster can be rolled back: "+advice, attrs...)
}

// finalizeWhenReady finalizes the cluster once all members are reachable and support Config.FinalizeAt.
//
// If members can change, that must have been so for the whole probation. A restarted seed takes itself
// for the whole cluster until the others find it, and those may run the previous release.
func (m *Manager) finalizeWhenReady(ctx context.Context) {
	if clock.Await(ctx, learnInterval, func() bool { return m.cl.Accepts(ctx) == nil }) != nil {
		return
	}
	var wait time.Duration
	if m.cl.Dynamic() {
		wait = probation
	}
	ctx = access.WithWho(ctx, access.Who{Reason: "Config.FinalizeVersion"})
	for readyFor := time.Duration(0); !m.isFinal(); {
		if m.isReady(ctx) {
			if readyFor >= wait {
				_, _ = m.finalizeAt(ctx, m.cfg.FinalizeAt) // if the members have just changed, the loop tries again
			}
			readyFor += readyInterval
		} else {
			readyFor = 0
		}
		if m.cl.Sleep(ctx, readyInterval) != nil {
			return
		}
	}
}

// isFinal reports whether the version has reached Config.FinalizeAt, and can no longer yield to a lower one.
func (m *Manager) isFinal() bool {
	own := m.state()
	return own.Version >= m.cfg.FinalizeAt && own.Founder == 0
}

// isReady reports whether the cluster is unfinalized, and nothing prevents finalizing it.
func (m *Manager) isReady(ctx context.Context) bool {
	if m.state().Version >= m.cfg.FinalizeAt || !m.isMember() || m.Blocked() != nil {
		return false
	}
	s, err := m.Status(ctx)
	return err == nil && len(obstaclesTo(m.cfg.FinalizeAt, s)) == 0
}
