package ownership

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Removal selects the silent members that are removed before Config.Forget has passed. A member that
// never returns under its name counts against the quorum for as long as it is in the list.
type Removal uint8

const (
	RemoveNone     Removal = iota // members have disks, and are expected back
	RemoveReplaced                // those that were already silent when a new node asked to join
	RemoveSilent                  // all
)

// promptRemoval is the shortest silence after which Config.Removal applies.
const promptRemoval = time.Second

// proposeRemovals proposes to remove members that have been silent for too long, and this node
// itself once it is leaving and has handed everything over.
func (m *Machine) proposeRemovals(now bucket.Instant) {
	for _, id := range m.list.members {
		if id != m.self.ID && !m.hears(now, id) && m.isOverdue(now, id) {
			m.queueChange(now, m.removalOf(id))
		}
	}
	if m.leaving {
		m.stepLeave(now)
	}
	m.stepPaxos(now)
}

// removalOf returns the change that removes all known incarnations of another member.
func (m *Machine) removalOf(id string) Change {
	return Change{Member{id, max(m.list.Newest(id), m.heard[id].incarnation)}, true}
}

// isOverdue reports whether a silent member should be removed.
func (m *Machine) isOverdue(now bucket.Instant, id string) bool {
	h := m.heard[id]
	last := h.at
	replaced := m.replacementAt > last
	switch {
	case m.cfg.Forget > 0 && now-last > bucket.Instant(m.cfg.Forget):
		return true
	case m.cfg.Removal == RemoveNone, m.cfg.Removal == RemoveReplaced && !replaced:
		return false
	case now-last <= bucket.Instant(promptRemoval)+m.grace(&h), now < m.backlogUntil:
		return false
	case m.outage.explainsSilence(now):
		return false
	case len(m.list.members) <= 3 && !replaced && !m.isDelisted(now, id):
		return false // two members need the same quorum as three, and have no vote to spare
	}
	// Takeovers come first. A list change would delay them, and heirs would not record that a removed
	// member may have the state that they lack.
	return !m.anyGone(now, false)
}
