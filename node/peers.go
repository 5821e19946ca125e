package node

import (
	"context"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/node/internal/leasecache"
	"github.com/drossel-dev/drossel/node/internal/peers"
	"github.com/drossel-dev/drossel/transport"
)

// peersConfig returns the configuration of the connections to other members.
func (n *Node) peersConfig() peers.Config {
	return peers.Config{
		Logger: n.log, Born: n.born, Grace: n.cfg.Deadline,
		Dial:      func(ctx context.Context, addr string) (transport.Peer, error) { return n.network.Dial(ctx, addr) },
		Epoch:     func() uint64 { return n.view.Load().epoch },
		Leases:    n.leases.Outbox,
		Granted:   n.leases.Granted,
		Turn:      func(by *peers.Tickets, t transport.Turn) { n.tickets.Answered(by, t) },
		Connected: n.routesChanged.broadcast,
	}
}

// leasesConfig returns the configuration of the lease cache.
func (n *Node) leasesConfig() leasecache.Config {
	return leasecache.Config{
		Clock: n.clock, Timer: n.timer, Born: n.born, MaxLatency: n.cfg.Deadline,
		Peers:   func() []*peers.Peer { return n.peers.All() },
		Leaving: func() bool { return stage(n.stage.Load()) != running },
		Owner: func(part int) (owner *peers.Peer, here, known bool) {
			v := n.view.Load()
			at := v.owner(part)
			return v.link(at), at == v.self, at >= 0
		},
		HandOver: func(id bucket.ID) { n.paid.HandOver(id) },
		TakeBack: func(k *leasecache.Key, r lease.Request) {
			_, _, _ = n.owned.Lend(k.Partition, k.ID, k.Group, n.clock.Now(), n.name, r) // an error says that it has gone to another node again
		},
	}
}
