package ownership

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// An electorate is the set of members that a lineage waits for after it has recovered without a
// quorum. The missing members may only be cut off and still deciding, so until the electorate is
// satisfied the lineage is a minority, and limits that fail closed admit nothing. The zero
// electorate waits for nobody.
//
// The electorate is the last list of the previous lineage. It is satisfied when all its members
// have joined the new lineage, or when more than half have joined and reported their version of
// that list. No other group can then have a quorum of that list or of a successor. An operator can
// remove members from the electorate.
type electorate struct {
	list     List     // the newest reported list of the previous lineage
	reported []string // the members that have reported their list, sorted
	resolved bool     // it was satisfied, and all authority under earlier lists has expired
}

// electorate returns the electorate of l's lineage.
func (l List) electorate() electorate {
	if l.awaited == nil {
		return electorate{}
	}
	return *l.awaited
}

// satisfiedBy reports whether enough members of e are in l.
func (e electorate) satisfiedBy(l List) bool {
	if e.resolved || e.list.Empty() {
		return true
	}
	present, reported := 0, 0
	for _, id := range e.list.members {
		if l.Has(id) {
			present++
			if slices.Contains(e.reported, id) {
				reported++
			}
		}
	}
	return present == len(e.list.members) || 2*reported > len(e.list.members)
}

// isMajority reports whether l satisfies its electorate, so that no other lineage can have a
// quorum.
func (l List) isMajority() bool { return l.electorate().satisfiedBy(l) }

// without returns e without a member that an operator has removed.
func (e electorate) without(id string) electorate {
	if e.list.Has(id) {
		e.list = e.list.With(Change{Member{id, e.list.Newest(id)}, true})
	}
	return e
}

// union merges two versions of an electorate. It ignores other if that is about a different
// lineage.
func (e electorate) union(other electorate) electorate {
	switch {
	case e.list.Empty():
		return other
	case !other.list.Empty() && other.list.lineage == e.list.lineage:
		e.list = e.list.Union(other.list)
		e.reported = slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.reported, other.reported))))
		e.resolved = e.resolved || other.resolved
	}
	return e
}

func (e electorate) equal(other electorate) bool {
	return e.list.digest == other.list.digest && e.resolved == other.resolved && slices.Equal(e.reported, other.reported)
}

// nextElectorate returns the electorate for a lineage that succeeds l, in which the given members
// have reported. If l is itself a minority, its electorate is carried over.
func (l List) nextElectorate(reported ...string) electorate {
	e := l.electorate()
	if e.satisfiedBy(l) {
		e = electorate{list: l.withLineage(l.lineage, electorate{})}
	}
	return e.union(electorate{list: e.list, reported: reported})
}

// IsPart reports whether this node belongs to a minority lineage, so that other nodes may be
// deciding the same keys. Limits that fail closed must then admit nothing.
func (m *Machine) IsPart(now bucket.Instant) bool {
	if m.follows() { // without a report of a quorum, the members may have recovered without one
		return m.informed.Minority || !m.followsQuorum(now)
	}
	return m.isMinority(now)
}

func (m *Machine) isMinority(now bucket.Instant) bool {
	return !m.list.isMajority() || now < m.minorityUntil
}

// Apart returns the members of which more than half must be present before limits that fail closed
// admit again. It returns nil unless this node belongs to a minority lineage. Persist the result
// for Config.Apart.
func (m *Machine) Apart() []string {
	if m.list.isMajority() {
		return nil
	}
	return slices.Clone(m.list.electorate().list.members)
}

// stepElectorate resolves the electorate once it is satisfied and all authority under earlier lists
// has expired. Until then, it broadcasts the electorate periodically.
func (m *Machine) stepElectorate(now bucket.Instant) {
	e := m.list.electorate()
	if e.resolved || e.list.Empty() {
		return
	}
	// A restarted member reports the list on its disk. That may lack the latest change, but the quorums of
	// consecutive lists intersect.
	hasSameList := len(m.cfg.Apart) == 0 && slices.Equal(m.cfg.Former, e.list.members)
	// One that has stopped waiting for its former members has that list only as an electorate.
	gaveUpSameList := m.abandoned.list.digest == e.list.digest && slices.Contains(m.abandoned.reported, m.self.ID)
	if (hasSameList || gaveUpSameList) && m.Member() && !slices.Contains(e.reported, m.self.ID) {
		e = e.union(electorate{list: e.list, reported: []string{m.self.ID}})
		m.setElectorate(e)
	}
	if !e.satisfiedBy(m.list) {
		m.minorityUntil = now + max(2*withDrift(m.fence()), 2*bucket.Instant(electorateInterval))
	}
	if m.hasAuthority(now) && !m.IsPart(now) {
		e.resolved = true
		m.setElectorate(e)
		m.broadcast(&ListIs{m.list})
	} else if m.due(now, timer{kind: electorateTimer}, electorateInterval) {
		m.broadcast(&ListIs{m.list})
	}
}

func (m *Machine) setElectorate(e electorate) {
	if !e.equal(m.list.electorate()) {
		m.list = m.list.withLineage(m.list.lineage, e)
		m.output.Changed = true
	}
}
