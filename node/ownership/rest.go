package ownership

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Rests reports whether nothing but a heartbeat can become due within one HeartbeatInterval: all members are heard, and every partition is where it
// belongs. Tick may then wait for that long, unless a message leads to Output.Changed or HasWork. Safety does not depend on it, for a late Tick only delays.
func (m *Machine) Rests(now bucket.Instant) bool {
	if m.HasWork(now) || !slices.Equal(m.placed.wanted, m.placed.ids) || m.anyGone(now, true) {
		return false
	}
	return !slices.ContainsFunc(m.list.members, func(id string) bool {
		h := m.heard[id]
		return id != m.self.ID && (now-h.at > m.nearTime() || h.state != Active)
	})
}

// HasWork reports whether something is under way that needs every Tick. Unlike Rests it does not look at each member, so it can be asked after each
// message.
func (m *Machine) HasWork(now bucket.Instant) bool {
	return !m.votes(now) || m.leaving || m.soon || m.authority < now+m.nearTime() || now <= m.changed || len(m.early) > 0 ||
		m.moves || m.takings || m.astray ||
		len(m.wants) > 0 || m.accord.proposal != nil || m.accord.seconded.At.N > 0
}

// nearTime is how long nearBeats heartbeats take.
func (m *Machine) nearTime() bucket.Instant {
	return nearBeats * bucket.Instant(HeartbeatInterval(len(m.list.members)))
}

// BeatBefore sends a heartbeat now if one would be due well before the next Tick, which comes after a pause.
func (m *Machine) BeatBefore(now bucket.Instant, pause time.Duration) {
	if m.next[timer{what: heartbeatTimer}] < now+bucket.Instant(pause-pause/10) {
		m.soon = true
		m.beat(now)
	}
}
