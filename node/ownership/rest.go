package ownership

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// Rests reports whether nothing but a heartbeat can become due within one HeartbeatInterval: all members are heard, and every partition is where it
// belongs. Tick may then wait for that long. Ask again after each message. Safety does not depend on it, for a late Tick only delays.
func (m *Machine) Rests(now bucket.Instant) bool {
	near := nearBeats * bucket.Instant(HeartbeatInterval(len(m.list.members)))
	switch {
	case !m.votes(now), m.leaving, m.soon, m.authority < now+near, now <= m.changed, len(m.early) > 0:
	case m.moves, m.takings, m.astray, !slices.Equal(m.placed.wanted, m.placed.ids), m.anyGone(now, true):
	case len(m.wants) > 0, m.accord.proposal != nil, m.accord.seconded.At.N > 0:
	default:
		return !slices.ContainsFunc(m.list.members, func(id string) bool {
			h := m.heard[id]
			return id != m.self.ID && (now-h.at > near || h.state != Active)
		})
	}
	return false
}

// BeatBefore sends a heartbeat now if one would be due well before the next Tick, which comes after a pause.
func (m *Machine) BeatBefore(now bucket.Instant, pause time.Duration) {
	if m.next[timer{what: heartbeatTimer}] < now+bucket.Instant(pause-pause/10) {
		m.soon = true
		m.beat(now)
	}
}
