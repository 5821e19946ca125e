package strict

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/bucket/redis"
)

// shortTimeout is the timeout of a call whose server did not answer the previous one. It is long
// enough for a server that has recovered.
const shortTimeout = 8 * time.Millisecond

// A silenceTracker records the slot ranges whose last call timed out, so that only the first calls
// to a dead server wait for the full timeout. The circuit breaker is not enough: it needs several
// failures in a short time, and treats a cluster as one server. The zero value is ready for use.
type silenceTracker struct {
	ranges [1 << 8]atomic.Bool
	count  atomic.Int32 // number of silent ranges
}

// slotRange returns which of 256 ranges contains the cluster slot of a group. Most ranges have a
// single master.
func slotRange(c rueidis.Client, a *redis.Ask) int {
	const slots = 1 << 14
	command := c.B().Exists().Key(a.Key()).Build()
	if slot := int(command.Slot()); slot < slots {
		return slot / (slots / len(silenceTracker{}.ranges))
	}
	return 0 // not a cluster
}

// isSilent reports whether the last call to the group's slot range timed out.
func (s *silenceTracker) isSilent(c rueidis.Client, a *redis.Ask) bool {
	return s.count.Load() > 0 && s.ranges[slotRange(c, a)].Load()
}

// record stores whether a call that had the full timeout remained unanswered.
func (s *silenceTracker) record(c rueidis.Client, a *redis.Ask, silent bool) {
	if !silent && s.count.Load() == 0 { // fast path
		return
	}
	if !s.ranges[slotRange(c, a)].CompareAndSwap(!silent, silent) {
		return
	}
	if silent {
		s.count.Add(1)
	} else {
		s.count.Add(-1)
	}
}

// A replicaTracker records the replica counts that WAIT failed to reach, so that not every call
// waits the full timeout for a dead replica. The zero value is ready for use.
type replicaTracker struct {
	mu    sync.Mutex
	since map[int]time.Time // start of the last full wait, by required replica count
}

// fullWaitInterval is how often one call waits the full timeout for a missing replica again.
const fullWaitInterval = time.Second

// timeout returns how much of the available time a call should wait for the given number of
// replicas.
func (m *replicaTracker) timeout(replicas int, available time.Duration) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	since, ok := m.since[replicas]
	if !ok {
		return available
	}
	if time.Since(since) < fullWaitInterval {
		return min(available, shortTimeout)
	}
	m.since[replicas] = time.Now()
	return available
}

// record stores whether the given number of replicas acknowledged a call, and reports whether that is a change.
func (m *replicaTracker) record(replicas int, acked bool, waited time.Duration) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, wasMissing := m.since[replicas]
	if acked {
		delete(m.since, replicas)
		return wasMissing
	}
	if wasMissing || waited <= shortTimeout {
		return false
	}
	if m.since == nil {
		m.since = make(map[int]time.Time)
	}
	m.since[replicas] = time.Now()
	return true
}

// missing returns the highest number of replicas that calls of the last minute still wait for in vain, or 0.
func (m *replicaTracker) missing() (replicas int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for wanted, since := range m.since {
		if time.Since(since) < time.Minute {
			replicas = max(replicas, wanted)
		}
	}
	return replicas
}
