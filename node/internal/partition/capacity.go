package partition

import "github.com/drossel-dev/drossel/bucket"

// Capacity describes how close a node is to losing its redundancy or running out of memory.
type Capacity struct {
	ReplicaBytes int64
	// FailoverBytes estimates the size of the owned table after the loss of one other member.
	FailoverBytes int64
	// Behind counts the owned partitions whose successors have confirmed nothing for behindAfter,
	// and Truncated this node's replicas that omit groups.
	Behind, Truncated int
	DiskFailed        bool // the last write failed
}

// behindAfter is longer than a new replica takes after a change of members.
const behindAfter = 50 * replicaInterval

// Capacity returns the current figures. dynamic tells whether ownership has been enabled.
func (m *Manager) Capacity(dynamic bool) Capacity {
	c := Capacity{ReplicaBytes: m.replicas.Bytes(), FailoverBytes: m.owned.Bytes(), DiskFailed: m.writer.failed.Load()}
	if !dynamic {
		return c
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.timer.Now()
	for part, s := range m.partitions {
		at, truncated := m.truncated[part]
		switch {
		case m.machine.Holds(part):
			if s.laggingSince != 0 && now-s.laggingSince > bucket.Instant(behindAfter) {
				c.Behind++
			}
		case truncated && now-at < bucket.Instant(bucket.DurableWindow) && m.machine.Copy(part).Claim.Owner != "":
			c.Truncated++
		}
	}
	// Keys are spread evenly, so each survivor inherits an equal share of a table like its own.
	if members := int64(len(m.machine.List().Members())); members > 1 {
		c.FailoverBytes += c.FailoverBytes / (members - 1)
	}
	return c
}
