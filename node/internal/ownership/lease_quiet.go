package ownership

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/base/slack"
)

// A member to which nothing has happened for calmAfter is calm, and announces that in its
// heartbeats. While all members are calm, the cluster is quiet: they extend their leases, and tick
// once per slack.QuietPause. Any extension is safe, so safety depends on nothing in this file.

const (
	// calmAfter is long, because failures come in series, as in a rollout.
	calmAfter = 10 * time.Second
	// quietExtension gives a lease of 3.2 s, which survives a lost heartbeat.
	quietExtension = 7 * slack.Step
	// calmSlack is the slack that does not end a quiet period, because a quiet lease covers it.
	calmSlack = 3 * slack.Step
)

// quiet is a machine's progress toward a quiet cluster.
type quiet struct {
	activeAt  bucket.Instant // when NoteActivity was last called
	isCalm    bool           // it depends only on this node, so members cannot keep each other awake
	isResting bool           // the next Tick may be a slack.QuietPause away
}

// NoteActivity reports an event after which members may fail. It ends a quiet period, or delays the
// next.
func (m *Machine) NoteActivity(now bucket.Instant) {
	m.beatNow = m.beatNow || m.quiet.isCalm // the others must learn of it
	m.quiet = quiet{activeAt: now}
}

// IsResting reports whether the last result of Rest was true, and still holds.
func (m *Machine) IsResting() bool { return m.quiet.isResting }

// Rest reports whether the next Tick may come up to slack.QuietPause later. Call it after each
// Tick. The cluster becomes quiet only if all members keep calling it with isPermitted.
func (m *Machine) Rest(now bucket.Instant, isPermitted bool) bool {
	p := &m.pacing
	isBusy := p.slack > calmSlack || p.IsShort(now)
	if !isPermitted || isBusy || !m.IsIdle(now) {
		m.NoteActivity(now)
		return false
	}
	m.quiet.isCalm = now-m.quiet.activeAt >= bucket.Instant(calmAfter) // The quiet lease, 1
	next := now + bucket.Instant(slack.QuietPause)
	m.quiet.isResting = m.quiet.isCalm && m.staysHealthyUntil(next)
	if m.quiet.isResting { // otherwise the pause would count as an outage or a suspend
		m.quorumHeardAt = next
		m.quorumSeenAt = next
		m.lastStep = next
	}
	return m.quiet.isResting
}

// staysHealthyUntil reports whether no lease can end and no member can become silent before the
// given instant. See The quiet lease, 3.
func (m *Machine) staysHealthyUntil(next bucket.Instant) bool {
	if m.isGuest() {
		// A guest has no lease. Only the report of its informant can expire.
		return m.followsQuorum(next)
	}
	// The heartbeat after the pause needs time for its acknowledgements.
	margin := slack.QuietPause
	if m.lateAcks.areAwaited { // those of earlier heartbeats will come during the pause
		margin = lateAckMargin
	}
	if m.authority < next+bucket.Instant(margin) {
		return false
	}
	return m.isQuiet() && !slices.ContainsFunc(m.list.members, func(id string) bool {
		return id != m.self.ID && !m.hears(next, id)
	})
}

// isQuiet reports whether all members are calm (The quiet lease, 2).
func (m *Machine) isQuiet() bool {
	return m.quiet.isCalm && !slices.ContainsFunc(m.list.members, func(id string) bool {
		return id != m.self.ID && !m.heard[id].terms.isCalm
	})
}

// HasQuietLeases reports whether some member still has the long lease of a quiet period.
func (m *Machine) HasQuietLeases(now bucket.Instant) bool {
	if m.follows() {
		return m.followsQuorum(now) && m.informed.hasQuietLeases
	}
	return now < m.lease.quietUntil || slices.ContainsFunc(m.list.members, func(id string) bool {
		return m.heard[id].terms.quiet > 0 && m.hears(now, id)
	})
}
