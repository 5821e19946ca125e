package ownership

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/base/slack"
)

// A busy node finds healthy members silent, because it has not read their messages. So it waits
// longer and retries less often, as with the local health score of Lifeguard. Safety depends on
// nothing in this file.

const (
	// maxRetryFactor limits how much rarer retries get. It keeps them within the timeouts of a
	// quick receiver.
	maxRetryFactor = 8
	// maxHeartbeatFactor limits how much rarer heartbeats get, so that a change of pace is
	// announced soon.
	maxHeartbeatFactor = 3
)

// pacing is how long a machine currently waits. Each step updates it.
type pacing struct {
	slack.Tracker
	slack      time.Duration // the extra wait for an answer of a quorum
	ownerSlack time.Duration // the extra wait for an answer of the slowest owner
	slowest    time.Duration // the extra wait for an answer of the slowest member
	quietPart  time.Duration // the longest quiet extension of another member

	// delay is the highest recent value of ownerSlack. It outlasts the takeover of the member that
	// has caused it.
	delay      time.Duration
	delayUntil bucket.Instant

	notOutlierAt bucket.Instant // when this node was last no outlier
	isOutlier    bool           // this node is slow, and a quorum is quick
	yields       bool           // this node asks to be given no partitions

	timedSeq  uint64         // the newest heartbeat that a quorum has acknowledged
	timedSent bucket.Instant // when it was sent
	roundTrip time.Duration  // of that heartbeat; 0 once it is recorded
}

// factor returns by how much the slowest owner is slower than the protocol assumes. It is a plain
// number, whose type lets it multiply durations.
func (p *pacing) factor() time.Duration { return 1 + p.ownerSlack/slack.Step }

// timeout returns how long to wait for something that takes at most d in an idle cluster.
func (p *pacing) timeout(d time.Duration) bucket.Instant {
	return bucket.Instant(min(d*p.factor(), d+p.ownerSlack))
}

// retry returns the time between two attempts, which is d in an idle cluster.
func (p *pacing) retry(d time.Duration) bucket.Instant {
	return bucket.Instant(d * min(p.factor(), maxRetryFactor))
}

// heartbeatTimes returns the time between scheduled heartbeats, and the least time before an early one.
func (p *pacing) heartbeatTimes(members int) (interval, gap time.Duration) {
	interval = HeartbeatInterval(members) * min(1+p.slack/slack.Step, maxHeartbeatFactor)
	return interval, min(minHeartbeatGap+p.slack/8, interval*3/4)
}

// acknowledged records that a quorum has acknowledged b. Late acknowledgements are no sign of load.
func (p *pacing) acknowledged(now bucket.Instant, b *sentBeat) {
	if b.seq > p.timedSeq && !b.mayWait {
		p.timedSeq = b.seq
		p.timedSent = b.sent
		p.roundTrip = time.Duration(now - b.sent)
	}
}

// recordRoundTrip records the latest round trip. It is called once for each heartbeat, so that the
// backlog after an outage counts as one answer.
func (p *pacing) recordRoundTrip(now bucket.Instant) {
	if p.roundTrip > 0 {
		p.RoundTrip(now, p.roundTrip)
		p.roundTrip = 0
	}
}

// Slack returns how much longer than usual the slowest member may take to answer this node.
func (m *Machine) Slack() time.Duration { return m.pacing.slowest }

// TakeoverDelay returns how much later than usual a current takeover may have followed its failure.
func (m *Machine) TakeoverDelay() time.Duration { return m.pacing.delay }

// IdleGrace returns how much longer than LeaseTimeout(1) an owner may be silent, for reasons other
// than load.
func (m *Machine) IdleGrace() time.Duration {
	return max(m.cfg.FailureTimeout, m.leaseTimeout()) - LeaseTimeout(1) + m.pacing.quietPart
}

// IsShort reports whether this node has recently been short of CPU.
func (m *Machine) IsShort(now bucket.Instant) bool { return m.pacing.IsShort(now) }

// Lagged reports how long goroutines currently wait for the CPU.
func (m *Machine) Lagged(now bucket.Instant, lag time.Duration) {
	m.pacing.Lagged(now, lag)
	m.catchUpPacing(now)
}

// catchUpPacing applies a rise of the slack before the next step.
func (m *Machine) catchUpPacing(now bucket.Instant) {
	if m.pacing.Slack(now) > m.pacing.slack {
		m.updatePacing(now)
	}
}

// updatePacing derives the waits from this node's pace and the heartbeats of the others.
func (m *Machine) updatePacing(now bucket.Instant) {
	p := &m.pacing
	var slow []time.Duration              // the slack of each other member that has some
	var ofOwners, ofMembers time.Duration // the longest extensions for load
	var quick, willing int                // the other members that have no slack, and those that do not yield
	p.quietPart = 0
	for _, id := range m.list.members {
		if id == m.self.ID || !m.hears(now, id) {
			continue
		}
		terms := m.heard[id].terms
		if terms.slack > 0 {
			slow = append(slow, terms.slack)
		} else {
			quick++
		}
		if !terms.yields {
			willing++
		}
		ofMembers = max(ofMembers, terms.forLoad())
		p.quietPart = max(p.quietPart, terms.quiet)
		if !terms.yields || m.ownerCounts[m.currentMember(id)] > 0 {
			ofOwners = max(ofOwners, terms.forLoad())
		}
	}
	if m.followsQuorum(now) {
		ofOwners = max(ofOwners, m.informed.ownerSlack)
		if m.informed.hasQuietLeases {
			p.quietPart = quietExtension
		}
	}
	quorum := m.list.QuorumSize()
	own := p.Slack(now)
	// If the quick members are too few for a quorum, wait as long as the quickest quorum needs. This
	// node is one member of that quorum.
	if needed := min(quorum-1-quick, len(slow)); needed > 0 {
		slices.Sort(slow)
		own = max(own, slow[needed-1])
	}
	if own > p.slack { // the current lease may be too short for the next round trip
		m.beatNow = true
	}
	if own > calmSlack {
		m.NoteActivity(now)
	}
	p.slack = own
	before := p.ownerSlack
	p.ownerSlack = max(own, ofOwners)
	// A vote for an heir stands until its timeout (rule 5). That must shrink with the load, or votes that
	// are split between heirs would block a takeover long after the load has ended.
	if p.ownerSlack < before {
		m.voter.limitHeirs(p.timeout(claimTimeout))
	}
	p.slowest = max(p.ownerSlack, ofMembers)
	if p.ownerSlack >= p.delay || now >= p.delayUntil {
		p.delay = p.ownerSlack
		p.delayUntil = now + 2*p.timeout(claimTimeout)
	}
	p.decideToYield(now, quick >= quorum, willing >= quorum)
}

// decideToYield decides whether this node gives up its partitions. The arguments tell whether a
// quorum of the other members is quick, and whether one accepts partitions.
func (p *pacing) decideToYield(now bucket.Instant, areQuick, areWilling bool) {
	p.isOutlier = areQuick && p.LocalSlack(now) > 0
	if !p.isOutlier {
		p.notOutlierAt = now
	}
	// A slow node reads heartbeats late, and those that are unread may show that all members are busy. So
	// it believes that it is an outlier only once a quorum has acknowledged a heartbeat that it has sent
	// well after it became one.
	isUnconfirmed := p.timedSent < p.notOutlierAt+bucket.Instant(slack.Step)
	switch {
	case !p.IsShort(now), !areWilling:
		p.yields = false
	case isUnconfirmed: // the earlier decision stands
	case p.IsStillShort(now): // it is not merely the last to recover
		p.yields = true
	}
}

// nextLeaseTerms returns the terms of this node's next heartbeat.
func (m *Machine) nextLeaseTerms(now bucket.Instant) leaseTerms {
	p := &m.pacing
	p.recordRoundTrip(now)
	terms := m.lease.ask(now, m.leaseTimeout(), p.slack, m.isQuiet())
	terms.isCalm = m.quiet.isCalm
	terms.acksMayWait = m.canAwaitLateAcks(now)
	m.lateAcks.areAwaited = terms.acksMayWait
	terms.slack = p.LocalSlack(now)
	terms.yields = p.yields
	m.followYield(now, m.self.ID, terms)
	return terms
}

// followYield keeps partitions off a member for as long as its heartbeats ask for that.
func (m *Machine) followYield(now bucket.Instant, id string, terms leaseTerms) {
	if terms.yields {
		until := now + bucket.Instant(awayTimeouts*m.leaseTimeout()+terms.extension)
		m.avoided[id] = max(m.avoided[id], until)
	}
}
