package strictstore

import (
	"slices"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/redis"
	"github.com/drossel-dev/drossel/node/internal/base/shardmap"
)

// requests assigns numbers to requests, so that the store applies each at most once. For each group
// it tracks the open numbers: requests in flight, and requests with an unknown outcome that will be
// resent as charges. The store rejects all numbers below the lowest open one, so it need not
// remember them individually.
type requests struct {
	client string
	last   atomic.Uint64
	open   shardmap.Map[[]uint64] // by group, ascending
}

// begin opens a new number for a group.
func (rs *requests) begin(id bucket.ID) redis.Op {
	s := rs.open.Shard(id)
	s.Lock()
	defer s.Unlock()
	number := rs.last.Add(1) // with the lock held, so that the numbers of a group ascend
	open := append(s.ByID[id], number)
	s.Put(id, open)
	return redis.Op{Asker: rs.client, Number: number, Floor: open[0] - 1}
}

// retry returns the Op with which to resend an open number.
func (rs *requests) retry(id bucket.ID, number uint64) redis.Op {
	s := rs.open.Shard(id)
	s.Lock()
	defer s.Unlock()
	return redis.Op{Asker: rs.client, Number: number, Floor: s.ByID[id][0] - 1}
}

// end closes a number. It ignores 0.
func (rs *requests) end(id bucket.ID, number uint64) {
	if number == 0 {
		return
	}
	s := rs.open.Shard(id)
	s.Lock()
	defer s.Unlock()
	open := s.ByID[id]
	if i := slices.Index(open, number); i >= 0 {
		open = slices.Delete(open, i, i+1)
	}
	if len(open) == 0 {
		delete(s.ByID, id)
	} else {
		s.Put(id, open)
	}
}

// OpenRequests returns how many requests to the store are in flight or have an unknown outcome.
func (lim *Limiter) OpenRequests() (n int) {
	for _, s := range lim.requests.open.All() {
		s.Lock()
		for _, open := range s.ByID {
			n += len(open)
		}
		s.Unlock()
	}
	return n
}
