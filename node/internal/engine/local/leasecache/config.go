package leasecache

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/cluster/peers"
)

// Config holds the dependencies of a Cache.
type Config struct {
	// Clock is the decision clock.
	Clock interface{ Now() bucket.Instant }
	// Timer is the machine's clock. The Cache makes it check for suspension, during which leases
	// may have expired.
	Timer *clock.Machine
	// Born is the origin of the timer clock, which spaces the frames.
	Born time.Time
	// MaxLatency caps the samples of an owner's response time.
	MaxLatency time.Duration
	// Peers returns all connected peers.
	Peers func() []*peers.Peer
	// Owner returns the owner of a partition. here is true if it is this node. Otherwise owner is
	// the peer, or nil if there is no connection to it. known is false if the partition has no
	// known owner.
	Owner func(partition int) (owner *peers.Peer, here, known bool)
	// Leaving reports whether this node is shutting down, and must return all leases.
	Leaving func() bool
	// HandOver, unless nil, is called when a key's lease must be returned or its owner has changed.
	// It must transfer the reservations held in the lease to the owner. It may be called
	// repeatedly.
	HandOver func(id bucket.ID)
	// Lend applies a lease request to a bucket that this node now owns itself. open is false, and
	// nothing was applied, if the partition is closed.
	Lend func(k *Key, r lease.Request) (a lease.Answer, open bool)
}
