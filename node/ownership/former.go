package ownership

import (
	"maps"
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// When all members have ended at once nobody knows who they were, but for their disks. They go on by that as soon as more than half of them are
// back; fewer wait, for the others may decide somewhere.

// waitsForFormer says whether the members of before are to go on, and too few of them are back, or this node only just: who is there and has a list says
// so meanwhile.
func (m *Machine) waitsForFormer(now bucket.Instant) bool {
	return m.hasFormer() && (2*len(m.here(now)) <= len(m.cfg.Former) || now-m.born <= drift(Fence(len(m.cfg.Former))))
}

// hasFormer says whether there were others, and an operator does not say that this node is alone.
func (m *Machine) hasFormer() bool { return len(m.cfg.Former) > 1 && m.cfg.Expect != 1 }

// isBack notes that another node looks for a list.
func (m *Machine) isBack(now bucket.Instant, id string) {
	if !m.memory && slices.Contains(m.cfg.Former, id) {
		m.back[id] = now
	}
}

// here are the members of before that are back, this node among them.
func (m *Machine) here(now bucket.Instant) (ids []string) {
	for _, id := range m.cfg.Former {
		if at, ok := m.back[id]; id == m.self.ID || ok && now-at <= bucket.Instant(metFor) {
			ids = append(ids, id)
		}
	}
	return ids
}

// resumed is the incarnation that all members have in a list that some go on by: lower than any that comes back.
const resumed = 1

// resume goes on by the list of before.
func (m *Machine) resume(now bucket.Instant) {
	m.setList(now, resumedList(m.cfg.Former).on(line{}, electorate{list: resumedList(m.cfg.Apart)}))
	m.recalled(now)
}

// resumedList is what a disk has of a list.
func resumedList(ids []string) List {
	members := make([]Member, len(ids))
	for i, id := range ids {
		members[i] = Member{id, resumed}
	}
	return NewList(members...)
}

// forgetFormer waits for a member of before no longer, because an operator says so. It is false if it was none.
func (m *Machine) forgetFormer(now bucket.Instant, id string) bool {
	waited := m.gaveUp.list.Has(id)
	m.gaveUp = m.gaveUp.without(id)
	m.cfg.Apart = slices.DeleteFunc(slices.Clone(m.cfg.Apart), func(other string) bool { return other == id })
	at := slices.Index(m.cfg.Former, id)
	if at < 0 {
		return waited
	}
	m.cfg.Former = slices.Delete(slices.Clone(m.cfg.Former), at, at+1)
	m.cfg.Alone = m.cfg.Alone || len(m.cfg.Former) == 1
	m.step(now)
	return true
}

// Lost returns up to which incarnation this node has confirmed the loss of whom: who was paused all the while, and wakes when the others have ended and
// are back, must not go on with what it had.
func (m *Machine) Lost() map[string]uint64 {
	lost := maps.Clone(m.voter.lost)
	delete(lost, "") // nobody, who held what too many were lost with
	return lost
}
