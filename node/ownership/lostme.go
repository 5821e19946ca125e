package ownership

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// lostMe takes in that somebody has confirmed this node's loss, and acknowledges this incarnation never again. While the node has
// authority that was a minority, and it goes on as the next incarnation with all that it holds: it would else be short of one voice
// for as long as it lives, and without a majority when somebody leaves. When its authority has ended others may have taken over.
func (m *Machine) lostMe(now bucket.Instant, from string, msg *LostYou) {
	if msg.Incarnation != m.self.Incarnation {
		return
	}
	m.send(from, &Who{}) // it says up to which incarnation
	switch {
	case now > m.authority || m.stuck(now):
		m.renew(now, "its loss was confirmed by "+from)
	case m.hasFrozen(): // what is frozen is given by who froze it
	default:
		m.outlive(now, "its loss was confirmed by "+from+", and not by a majority")
	}
}

func (m *Machine) hasFrozen() bool {
	return slices.ContainsFunc(m.parts, func(p partition) bool { return p.held != nil && p.held.frozen })
}

// stuck says that something this node claims has not been acknowledged for long.
func (m *Machine) stuck(now bucket.Instant) bool {
	for part := range m.parts {
		h := m.parts[part].held
		if h != nil && !h.frozen && now-max(h.since, h.authority.at()) > bucket.Instant(claimTime) {
			return true
		}
	}
	return false
}

// outlive goes on as another incarnation, to which this one gives all that it holds. Nobody else can have been given authority while
// this one had it, so the node decides on until that has ended, and by then the next has its own.
func (m *Machine) outlive(now bucket.Instant, why string) {
	was := m.nextIncarnation()
	for part := range m.parts {
		p := &m.parts[part]
		h := p.held
		if h == nil {
			continue
		}
		if h.to.ID != "" { // it is asked for again
			m.stop(part, h)
		}
		h.claim = Claim{Epoch{h.claim.Term + 1, m.self.Incarnation}, m.self.ID}
		h.since, h.from, h.replica = now, was, replica{}
		m.know(p, h.claim)
		if h.open {
			m.act(&Open{part, h.claim})
		}
	}
	m.act(&Renewed{Was: was, Is: m.self, Why: why, Whole: true})
}

// renew goes on as another incarnation, which holds nothing.
func (m *Machine) renew(now bucket.Instant, why string) {
	for part := range m.parts {
		if m.parts[part].held != nil {
			m.drop(part)
		}
		m.parts[part].taking = nil
	}
	was := m.nextIncarnation()
	m.whole = m.self.Incarnation
	m.authority = now
	m.counters.Renewals++
	m.act(&Renewed{Was: was, Is: m.self, Why: why})
}

// nextIncarnation makes this node the next one of its id, which has yet to be acknowledged, and returns what it was.
func (m *Machine) nextIncarnation() (was Member) {
	was = m.self
	m.self.Incarnation = max(was.Incarnation, m.newest()) + 1
	m.beats = nil
	clear(m.answered)
	m.soon = true
	return was
}

// newest returns the highest incarnation of this node's id that anybody remembers.
func (m *Machine) newest() uint64 { return max(m.list.Newest(m.self.ID), m.voter.lost[m.self.ID]) }

// Is says that an incarnation is this node's, or one that it has outlived with all it had: what was on its way to that one arrives.
func (m *Machine) Is(who Member) bool {
	return who.ID == m.self.ID && m.whole <= who.Incarnation && who.Incarnation <= m.self.Incarnation
}
