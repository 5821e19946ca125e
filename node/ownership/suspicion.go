package ownership

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A node that is starved of CPU finds healthy members silent, because it has not read their heartbeats,
// and its neighbors are often starved too. So it waits longer before it suspects a member or confirms a
// loss, as with the local health score of Lifeguard. Waiting is always safe: authority ends after one
// fence all the same, and a member that responds again in time simply continues.

const (
	// maxStrain limits how many additional fences a starved node waits.
	maxStrain = 7
	// strainDecay is how long a node must run without a stall to wait one fence less.
	strainDecay = time.Second
)

// strain measures how starved of CPU this node has been recently.
type strain struct {
	fences       int
	at           bucket.Instant // of the last stall
	backlogUntil bucket.Instant // until then, heartbeats that arrived during a long stall may be unread
}

func (s strain) level(now bucket.Instant) int {
	return max(0, s.fences-int(time.Duration(now-s.at)/strainDecay))
}

// Stalled reports that the current Tick is late by the given duration. Delays below the minimum
// heartbeat interval are ignored.
func (m *Machine) Stalled(now bucket.Instant, late time.Duration) {
	if late < minHeartbeat {
		return
	}
	m.strain.fences, m.strain.at = min(m.strain.level(now)+1, maxStrain), now
	if late >= m.fence() {
		m.strain.backlogUntil = now + m.recentWindow()
	}
}

// grace returns how much longer than a fence a member may be silent before this node suspects it.
func (m *Machine) grace(now bucket.Instant) bucket.Instant {
	return bucket.Instant(max(0, m.cfg.FailureTimeout-m.fence()) + time.Duration(m.strain.level(now))*m.fence())
}

// withinGrace reports whether this node still waits for a member whose authority has expired. It
// does not wait for a member that has restarted or is not in the list.
func (m *Machine) withinGrace(now bucket.Instant, who Member) bool {
	h, ok := m.heard[who.ID]
	if !ok || h.incarnation > who.Incarnation || !m.list.Has(who.ID) {
		return false
	}
	grace := m.grace(now)
	return now < m.strain.backlogUntil || grace > 0 && now-h.at <= withDrift(m.fence())+grace
}
