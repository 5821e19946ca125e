package ownership

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// electorate is whom a line that went on without a majority waits for before it admits anything of limits that are closed in a cut: the others may be cut
// off rather than gone, and decide. The zero electorate is that of a line that nobody was missing from.
//
// It is open when more than half of the members by the last list before are in the line and have told what they knew of that list, for then nobody else has
// a majority of it or of one that followed; or when all are there. An operator may give some up.
type electorate struct {
	list List     // the newest of the line before that anybody has told of
	told []string // who has told, in order
	over bool     // it was open, and nobody had authority by an earlier list any more
}

// before returns the electorate of the list's line.
func (l List) before() electorate {
	if l.apart == nil {
		return electorate{}
	}
	return *l.apart
}

// isOpen says whether enough of them are in a list.
func (e electorate) isOpen(l List) bool {
	if e.over || e.list.Empty() {
		return true
	}
	here, told := 0, 0
	for _, id := range e.list.members {
		if l.Has(id) {
			here++
			if slices.Contains(e.told, id) {
				told++
			}
		}
	}
	return here == len(e.list.members) || 2*told > len(e.list.members)
}

// isWhole says whether the electorate of a list is open, so that its line is not a part.
func (l List) isWhole() bool { return l.before().isOpen(l) }

// without returns it after an operator has given somebody up.
func (e electorate) without(id string) electorate {
	if e.list.Has(id) {
		e.list = e.list.With(Change{Member{id, e.list.Newest(id)}, true})
	}
	return e
}

// union returns what two lists of one line say of it.
func (e electorate) union(other electorate) electorate {
	switch {
	case e.list.Empty():
		return other
	case !other.list.Empty() && other.list.line == e.list.line:
		e.list = e.list.Union(other.list)
		e.told = slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.told, other.told))))
		e.over = e.over || other.over
	}
	return e
}

func (e electorate) equal(other electorate) bool {
	return e.list.digest == other.list.digest && e.over == other.over && slices.Equal(e.told, other.told)
}

// electorate is that of a line which follows, after some have told what they know.
func (l List) electorate(told ...string) electorate {
	e := l.before()
	if e.isOpen(l) {
		e = electorate{list: l.on(l.line, electorate{})}
	}
	return e.union(electorate{list: e.list, told: told})
}

// IsPart says that this node goes on with a part of the members only, so that others may decide as well. Limits that are closed in a cut stay closed.
func (m *Machine) IsPart(now bucket.Instant) bool {
	return !m.list.isWhole() || now < m.apart
}

// Apart are those of whom more than half have to be here before limits that are closed in a cut are open again; nil if they are. What is on disk is for
// Config.Apart.
func (m *Machine) Apart() []string {
	if m.list.isWhole() {
		return nil
	}
	return slices.Clone(m.list.before().list.members)
}

// reunite ends an electorate once it is open, and nobody can have authority any more by a list from before. Until then members tell each other what they
// know of it.
func (m *Machine) reunite(now bucket.Instant) {
	before := m.list.before()
	if before.over || before.list.Empty() {
		return
	}
	if !before.isOpen(m.list) {
		m.apart = now + max(2*drift(m.fence()), 2*bucket.Instant(electorateInterval))
	}
	if m.hasAuthority(now) && !m.IsPart(now) {
		before.over = true
		m.setElectorate(before)
		m.tell(&ListIs{m.list})
	} else if m.due(now, timer{what: electorateTimer}, electorateInterval) {
		m.tell(&ListIs{m.list})
	}
}

func (m *Machine) setElectorate(e electorate) {
	if !e.equal(m.list.before()) {
		m.list = m.list.on(m.list.line, e)
		m.output.Changed = true
	}
}
