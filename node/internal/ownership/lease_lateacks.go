package ownership

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/base/slack"
)

// In a quiet cluster, an acknowledgement may travel with its sender's next heartbeat, which halves the frames.
// The vote is cast when the heartbeat arrives, and authority counts from the heartbeat's sending. So a late
// acknowledgement is just a slow one, and safety depends on nothing in this file (The quiet lease, 7).

const (
	// lateAckMargin is how much authority a member keeps for a round trip, in case no late acknowledgement comes.
	lateAckMargin = 100 * time.Millisecond
	// lateAckMembers is the smallest list whose quorum can do without any one acknowledgement.
	lateAckMembers = 3
)

// lateAcks is both sides of late acknowledgements.
type lateAcks struct {
	isAllowed  bool            // all members can read leaseTerms.acksMayWait
	areAwaited bool            // the last heartbeat has set it
	owed       map[string]*Ack // by member
}

// AllowLateAcks lets this node's heartbeats ask for late acknowledgements. Call it once the cluster has version 8.
func (m *Machine) AllowLateAcks() { m.lateAcks.isAllowed = true }

// isAtEase reports whether this node rests, and has no reason to expect a late tick.
func (m *Machine) isAtEase() bool { return m.quiet.isResting && m.pacing.slack == 0 }

// canAwaitLateAcks reports whether this node's authority outlasts the next pause, even if no acknowledgement comes
// during it.
func (m *Machine) canAwaitLateAcks(now bucket.Instant) bool {
	hasSpareVote := len(m.list.members) >= lateAckMembers
	outlastsPause := m.authority >= now+bucket.Instant(slack.QuietPause+lateAckMargin)
	return m.lateAcks.isAllowed && m.isAtEase() && m.isQuiet() && hasSpareVote && outlastsPause
}

// acknowledge sends ack now, or with the next heartbeat if both nodes can wait. It replaces any that is owed.
func (m *Machine) acknowledge(to string, ack *Ack, mayWait bool) {
	if mayWait && m.isAtEase() && len(ack.Refused) == 0 {
		m.lateAcks.owed[to] = ack
		return
	}
	delete(m.lateAcks.owed, to)
	m.send(to, ack)
}

// sendLateAcks sends the acknowledgements that have waited for a heartbeat to the given nodes.
func (m *Machine) sendLateAcks(ids []string) {
	for _, id := range ids {
		if ack := m.lateAcks.owed[id]; ack != nil {
			m.send(id, ack)
		}
	}
	clear(m.lateAcks.owed)
}
