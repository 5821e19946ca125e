package central

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/divide"
)

// shard is one group in the store that decides a part of a key. Most keys have one shard, with all of each limit. A policy may divide its keys
// among several, so that a hot key does not burden a single server of a Redis cluster.
type shard struct {
	id     bucket.ID
	limits []bucket.Limit
}

// divided returns the limits of each of n shards.
func divided(limits []bucket.Limit, n int) (all [][]bucket.Limit) {
	for i := range n {
		one := make([]bucket.Limit, len(limits))
		for j := range limits {
			one[j] = divide.Limit(limits[j], n, i)
		}
		all = append(all, one)
	}
	return all
}

// shard returns shard i of a key, or i modulo their number. Each has its own ID, and with it its own place in a cluster.
func (l *Limits) shard(id bucket.ID, i int) shard {
	if len(l.shards) == 0 {
		return shard{id, l.all}
	}
	i %= len(l.shards)
	var b [24]byte
	key := id.Bytes()
	n := copy(b[:], key[:])
	binary.LittleEndian.PutUint32(b[n:], uint32(i))
	lo := xxhash.Sum64(b[:])
	b[23] = 1
	return shard{bucket.ID{Hi: xxhash.Sum64(b[:]), Lo: lo}, l.shards[i]}
}

// ShardOf returns the shard in which a key books the request with a number.
func (l *Limits) ShardOf(number uint64) int { return int(number % uint64(max(1, len(l.shards)))) }

// Shard returns the limits and the ID of one shard of a key, as those of a key that is not divided.
func (l *Limits) Shard(id bucket.ID, i int) (*Limits, bucket.ID) {
	s, how := l.shard(id, i), l.how
	how.Shards = 0
	return NewLimits(l.policy, s.limits, how), s.id
}

// inAll returns the decision of a shard that has allowed a request, with an estimate of what remains in all shards: in those that were not
// asked as much as in this one.
func (l *Limits) inAll(a answer) bucket.Decision {
	d := a.Decision
	if n := int64(len(l.shards)); n > 1 {
		d.Remaining = min(d.Remaining*n, l.all[a.Which].Capacity())
	}
	return d
}

// shardSum combines the answers of several shards of a key. The zero value has none.
type shardSum struct {
	decision bucket.Decision
	which    int
	some     bool
	sent     bucket.Instant // when the first of them was asked
}

// add adds the answer of a shard that has denied the request, or was only looked at. What remains is added up, and the shard that admits as much
// first determines the time to wait.
func (s *shardSum) add(a answer) {
	d := a.Decision
	if !s.some {
		s.decision, s.which, s.some, s.sent = d, a.Which, true, a.sent
		return
	}
	s.sent = min(s.sent, a.sent)
	remaining := s.decision.Remaining + d.Remaining
	reset := max(s.decision.ResetAfter, d.ResetAfter)
	sooner := !d.Never() && (s.decision.Never() || d.RetryAfter < s.decision.RetryAfter)
	if d.Allowed && !s.decision.Allowed || d.Allowed == s.decision.Allowed && sooner {
		s.decision, s.which = d, a.Which
	}
	s.decision.Remaining, s.decision.ResetAfter = remaining, reset
}
