package partition

import "github.com/drossel-dev/drossel/bucket"

// NoteBuild records whether a peer runs another build than this node. Call it after NoteZone.
//
// A node with a disk ignores builds, because recovery computes from the members and their zones alone
// whose disk has the replica of a partition.
func (m *Manager) NoteBuild(id string, other bool) {
	if m.machine != nil && m.cfg.Disk == nil {
		m.step(func(bucket.Instant) { m.machine.SetOtherBuild(id, other) })
	}
}
