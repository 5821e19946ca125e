package counters

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// A Store applies operations to the counters of a cluster. All methods are safe for concurrent use.
//
// [Store.Apply] takes these steps:
//
//  1. It groups the operations by key (batch.go). Those of one key travel to its owner as one check,
//     so they stay in order even when they are retried.
//  2. The owner applies them under the lock of the partition. Its table stores counters as first-hit
//     windows, so they need no format of their own for replication or on disk.
//  3. Hits on keys that a policy names are checked against that policy (policies.go).
//
// A failure may deny too much, but never refunds twice: an operation that refunds hits is not retried
// once it may have been applied. Nor is a policy refunded a hit that it was never charged for.
// express-rate-limit can refund a request that was denied, so a counter that a policy names records
// its denied hits for 10 s in its second cell.
//
// Three simpler designs do not work:
//
//   - Checks instead of counter operations. Libraries read and set counts, count denied hits, go below
//     zero and extend windows, and a check can do none of that. Replies contain exact counts, so
//     nothing is leased, and every call goes to the owner.
//   - A fallback. Half of the libraries do not send their limit, and all have their own handling of a
//     failed store. So an operation waits for a new owner, and then fails.
//   - One bucket for the library and the policy. Naming a key in a policy would change its ID and lose
//     its count, and a key could have only one limit. Separate buckets cost a second hop for keys that
//     are not leased.
type Store struct {
	cl      *cluster.Cluster
	engine  *engine.Engine
	limits  func() *table.Group // what checks with counters name as their limits
	applied atomic.Uint64
	address atomic.Value // a string: this node's Redis listener
}

var (
	deleteCall  = cluster.Call[uint64, deleted]{Method: protocol.DeleteCells, Slow: true, OwnersOnly: true}
	addressCall = cluster.Call[cluster.None, []byte]{Method: protocol.AskRedisDoor}
)

// New returns a Store, and registers its calls.
func New(cl *cluster.Cluster, e *engine.Engine) *Store {
	s := &Store{cl: cl, engine: e, limits: sync.OnceValue(e.Limits.Cells)}
	deleteCall.Handle(&cl.Mux, s.serveDelete)
	addressCall.Handle(&cl.Mux, func(protocol.Hello, cluster.None) ([]byte, error) {
		address, _ := s.address.Load().(string)
		return []byte(address), nil
	})
	return s
}

// Apply implements node.Node.ApplyCells.
func (s *Store) Apply(ctx context.Context, calls []cell.Call) {
	s.applied.Add(uint64(len(calls)))
	for some := range slices.Chunk(calls, cell.MaxOps) {
		s.apply(ctx, some)
		if set := s.engine.Rules.Load(); set.Policies.HasRedisKeys() {
			s.applyPolicies(ctx, set, some)
		}
	}
}

// Applied returns how many calls Apply has received.
func (s *Store) Applied() uint64 { return s.applied.Load() }

// prefixMask selects the bits of a counter's ID that hash the prefix of its key: everything before the
// first colon or slash. Nodes know keys only as hashes, and can still delete by prefix.
const prefixMask uint64 = (1<<40 - 1) << 24

func (s *Store) idOf(db uint8, key string) bucket.ID {
	var buf [128]byte
	text := policy.AppendRedisKey(buf[:0], db, key)
	id := s.cl.BucketID(text)
	for i := range len(key) {
		if key[i] == ':' || key[i] == '/' {
			prefix := s.cl.BucketID(text[:len(text)-len(key)+i])
			id.Hi = id.Hi&^prefixMask | prefix.Hi&prefixMask
			break
		}
	}
	return id
}

// deleted reports how many keys a node has deleted, and in which partitions it has looked.
type deleted struct {
	Keys       int64
	Partitions []int
}

// Delete implements node.Node.DeleteCells.
func (s *Store) Delete(ctx context.Context, db uint8, prefix string) (keys int64, err error) {
	if strings.ContainsAny(prefix, ":/") {
		return 0, fmt.Errorf("%w: keys can be reset only by the part before their first : or /, not by %.100q: "+
			"use a prefix without these characters", policy.ErrInvalid, prefix)
	}
	if err := s.cl.Accepts(ctx); err != nil {
		return 0, err
	}
	replies, _ := deleteCall.Gather(ctx, s.cl, s.idOf(db, prefix).Hi&prefixMask)
	done := make(map[int]bool)
	for _, r := range replies {
		keys += r.Keys
		for _, part := range r.Partitions {
			done[part] = true
		}
	}
	if len(done) < s.cl.Partitions {
		return keys, fmt.Errorf("%w: some keys were not reset, because their owner is changing or does not answer: try again",
			policy.ErrUnavailable)
	}
	return keys, nil
}

func (s *Store) serveDelete(_ protocol.Hello, prefix uint64) (r deleted, _ error) {
	for part := range s.cl.Partitions {
		if now := s.cl.Now(); s.cl.MayDecide(part, now) {
			if keys, err := s.engine.Owner.DeleteCells(part, now, prefixMask, prefix); err == nil {
				r.Keys, r.Partitions = r.Keys+keys, append(r.Partitions, part)
			}
		}
	}
	return r, nil
}

// Announce sets the address of this node's Redis listener; "" withdraws it.
func (s *Store) Announce(address string) { s.address.Store(address) }

// Addresses returns the sorted addresses of the members that answer.
func (s *Store) Addresses(ctx context.Context) (all []string) {
	replies, _ := addressCall.Gather(ctx, s.cl, cluster.None{})
	for _, address := range replies {
		if len(address) > 0 {
			all = append(all, string(address))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
