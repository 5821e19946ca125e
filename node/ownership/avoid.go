package ownership

import (
	"slices"

	"github.com/drossel-dev/drossel/bucket"
)

// Avoid keeps partitions and replicas off a member, which may be this node, until the given instant.
// It has no effect while all candidates are avoided. Members need not agree on it: a partition moves only
// if its owner and its target do.
func (m *Machine) Avoid(id string, until bucket.Instant) {
	m.avoided[id] = until
	m.output.Changed = true
}

// Avoided returns the current incarnation of each member that is avoided at now.
func (m *Machine) Avoided(now bucket.Instant) map[string]uint64 {
	all := make(map[string]uint64)
	for id, until := range m.avoided {
		if now < until {
			all[id] = m.currentMember(id).Incarnation
		}
	}
	return all
}

// withoutAvoided returns the members among ids that are not avoided, or ids if there are none.
func (m *Machine) withoutAvoided(now bucket.Instant, ids []string) []string {
	if len(m.avoided) == 0 {
		return ids
	}
	preferred := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return now < m.avoided[id] })
	if len(preferred) == 0 {
		return ids
	}
	return preferred
}
