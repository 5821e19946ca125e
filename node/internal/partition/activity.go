package partition

import "sync/atomic"

const (
	// A node visits all partitions for settleWrites intervals after any activity, because the roster follows
	// some events with a delay. An idle node does so once in idleWrites.
	settleWrites = 4
	idleWrites   = 20
)

// activity tells the disk writer whether it has to look at the partitions.
type activity struct {
	noted atomic.Bool
	quiet int // write intervals without activity; only the writer uses it
}

// note records that a partition or the ownership machine may have changed.
func (a *activity) note() {
	if !a.noted.Load() {
		a.noted.Store(true)
	}
}

// isScanDue starts a write interval. changed reports activity that was not noted.
func (a *activity) isScanDue(changed bool) bool {
	a.quiet++
	if a.noted.Swap(false) || changed {
		a.quiet = 0
	}
	return a.quiet < settleWrites || a.quiet%idleWrites == 0
}

// mayHaveUnwritten reports whether the writer has work that no call of note announces.
func (m *Manager) mayHaveUnwritten() bool {
	w := &m.writer
	return m.owned.HasChanged() || m.replicas.HasChanged() || w.failed.Load() || w.rewriteAt.Load() != 0 ||
		w.tracksAll != m.cfg.Limits.Durable()
}
