package ownership

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/bucket"
)

// When more than half of the members are gone for good nobody could decide ever again. Those who are left wait for Config.Heal, in which the others
// may come back, and then go on by a list of their own: they begin a new line of lists. Lists of one line merge; of two lines one goes on, and who was
// of the other begins again, with nothing.

// line is what all lists have in common that follow from one founding or healing. The zero line is of a cluster that never had to heal.
type line struct {
	at   Ballot // who began it, and a number that nobody else uses
	from Ballot // the line before
}

// digest is 0 for the zero line.
func (l line) digest() uint64 {
	if l.at.N == 0 {
		return 0
	}
	return xxhash.Sum64(appendLine(nil, l))
}

// on returns the same list in another line, which goes on without some of those who were members before.
func (l List) on(of line, before electorate) List {
	l.digest ^= l.line.digest() ^ of.digest()
	l.line, l.apart = of, nil
	if !before.list.Empty() {
		l.apart = &before
	}
	return l
}

// forlorn says that this member has had no authority for so long that it does not wait for a majority any more.
func (m *Machine) forlorn(now bucket.Instant) bool {
	left, ok := m.healsIn(now)
	return ok && left < 0 && m.older() == ""
}

// healsIn returns how long this member still waits for a majority before it goes on without one. It is false if it does not, or has one.
func (m *Machine) healsIn(now bucket.Instant) (left time.Duration, ok bool) {
	if m.cfg.Heal <= 0 || !m.joined || !m.memory || m.leaving {
		return 0, false
	}
	return m.cfg.Heal - time.Duration(now-max(m.ruled, m.since)), true
}

// heal begins a new line with all members that are heard, once all of them are forlorn. The lowest id does it.
func (m *Machine) heal(now bucket.Instant) {
	if m.rules(now) || now-m.awake > bucket.Instant(m.fence()) { // time asleep does not count: others may be there
		m.ruled = now
	}
	if m.awake = now; !m.forlorn(now) {
		return
	}
	l := m.list
	for _, id := range m.list.members {
		switch h := m.heard[id]; {
		case id == m.self.ID:
		case now-h.spoke > awayFences*bucket.Instant(m.fence()):
			l = l.With(Change{Member{id, max(m.list.Newest(id), h.incarnation)}, true})
		case !h.forlorn || h.line != m.list.line.digest() || id < m.self.ID: // it waits, has gone on, or leads
			return
		}
	}
	m.since = now // it is tried again after as long
	m.counters.Heals++
	m.setList(now, l.on(m.nextLine(), m.list.electorate(l.members...)))
	m.tell(&ListIs{m.list})
}

func (m *Machine) nextLine() line {
	m.lines = max(m.lines, m.list.line.at.N, m.self.Incarnation) + 1 // as ballots: never one of an incarnation before
	return line{Ballot{m.lines, m.self.ID}, m.list.line.at}
}

// rules says that this node, or some member of its line that it hears, hears a majority.
func (m *Machine) rules(now bucket.Instant) bool {
	if m.hasAuthority(now) || m.joined && m.memory && !m.isDeaf(now) {
		return true
	}
	return slices.ContainsFunc(m.list.members, func(id string) bool {
		return id != m.self.ID && m.heard[id].rules && m.speaks(now, id)
	})
}

// otherLine takes in a list of another line. The line that has a majority goes on. If both have one, it is the line that is not a part, because only that
// has counted the limits which are closed in a cut; then the one with more members; then the newer one.
func (m *Machine) otherLine(now bucket.Instant, from string, l List) {
	h := m.heard[from]
	theirs, ours := h.rules && h.line == l.line.digest() && now-h.spoke < bucket.Instant(m.fence()), m.rules(now)
	order := 0
	switch {
	case !l.Has(from): // it may be nobody's any more
		order = -1
	case theirs && !ours:
		order = 1
	case ours && !theirs:
		order = -1
	case ours && l.isWhole() && !m.list.isWhole():
		order = 1
	case ours && !l.isWhole() && m.list.isWhole():
		order = -1
	case ours:
		order = cmp.Compare(len(l.members), len(m.list.members))
	}
	if order < 0 || order == 0 && l.line.at.Less(m.list.line.at) {
		if m.due(now, timer{lineTimer, Member{ID: from}}, joinInterval) {
			m.send(from, &ListIs{m.list})
		}
		return
	}
	if l.line.from == m.list.line.at && l.Holds(m.self) && !m.hasAuthority(now) && m.memory {
		m.since = now
		m.setList(now, l) // it is one of those who have begun the line
		return
	}
	m.beginAgain(now, l, "others go on by the list of "+l.line.at.ID)
}

// beginAgain forgets all that this node has and knows, as if it had been started a moment ago, and told of a list.
func (m *Machine) beginAgain(now bucket.Instant, l List, why string) {
	for part := range m.parts {
		if m.parts[part].held != nil {
			m.drop(part)
		}
		if m.parts[part].copy.Claim.Owner != "" {
			m.act(&Discard{part})
		}
	}
	left := m.list.electorate()
	if !m.undecided() { // else there may be a later list
		left = m.list.electorate(m.self.ID)
	}
	was := m.nextIncarnation()
	m.act(&Renewed{Was: was, Is: m.self, Why: why})
	m.counters.Renewals++
	cfg := m.cfg
	cfg.Self, cfg.Former, cfg.Lost = m.self, []string{m.self.ID}, nil
	fresh := New(cfg, now)
	fresh.peers, fresh.seq, fresh.lines, fresh.caches, fresh.old = m.peers, m.seq, max(m.lines, m.list.line.at.N), m.caches, m.old
	fresh.output, fresh.counters, fresh.leaving, fresh.ends = m.output, m.counters, m.leaving, m.ends
	fresh.gaveUp, fresh.heard = left, m.heard // or it would follow each line in turn
	fresh.zones = m.zones
	*m = *fresh
	m.setList(now, l)
	if before := m.list.before(); !before.list.Empty() {
		m.setElectorate(before.union(left))
		m.tell(&ListIs{m.list})
	}
}

// deserted says that this node is no member, or not again yet, and that nobody who is one was heard for so long.
func (m *Machine) deserted(now, silence bucket.Instant) bool {
	if m.cfg.Heal <= 0 || m.list.Empty() || m.joined && m.memory || now-m.born <= silence {
		return false
	}
	return !slices.ContainsFunc(m.list.members, func(id string) bool {
		return id != m.self.ID && now-m.heard[id].spoke <= silence
	})
}

// giveUp has a node that waits for others look for a cluster anew, or found one, when they are gone for good.
func (m *Machine) giveUp(now bucket.Instant) {
	heal := bucket.Instant(m.cfg.Heal)
	switch {
	case m.older() != "":
	case m.deserted(now, heal):
		m.beginAgain(now, List{}, "nobody is left of the members")
	case heal > 0 && !m.memory && m.list.Empty() && m.hasFormer() && now-m.born > heal:
		m.gaveUp = electorate{list: resumedList(m.cfg.Former)}
		if len(m.cfg.Apart) > 0 {
			m.gaveUp.list = resumedList(m.cfg.Apart)
		}
		m.cfg.Former = []string{m.self.ID}
	}
}

// Reads says whether another node reads what IsMarked: those of versions before can't. While such a node is known nobody goes on by itself.
func (m *Machine) Reads(id string, lines bool) {
	if lines {
		delete(m.old, id)
	} else if !m.old[id] {
		maps.DeleteFunc(m.old, func(id string, _ bool) bool { return !slices.Contains(m.others(), id) })
		m.old[id] = true
	}
}

// older returns another node that can't read what IsMarked, or nothing if there is none.
func (m *Machine) older() string {
	for _, id := range m.others() {
		if m.old[id] {
			return id
		}
	}
	return ""
}

// IsMarked says whether a message is about going on without a majority. Versions before can't read it, and must not be sent it.
func IsMarked(msg Message) bool {
	switch msg := msg.(type) {
	case *Heartbeat:
		return msg.Forlorn || msg.Line != 0
	case *ListIs:
		return msg.List.isMarked()
	case *Memory:
		return msg.List.isMarked()
	}
	return false
}
