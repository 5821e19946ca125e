package node

import (
	"context"
	"slices"

	"github.com/drossel-dev/drossel/transport"
)

// AnnounceRedisDoor sets the HOST:PORT at which clients reach this node's door for the Redis protocol; "" withdraws it. Safe for concurrent use.
func (n *Node) AnnounceRedisDoor(addr string) { n.redisDoor.Store(addr) }

// RedisDoors asks all members for the address that they announce, and returns those of the ones that answer before ctx ends, sorted. Safe for
// concurrent use.
func (n *Node) RedisDoors(ctx context.Context) (addrs []string) {
	replies, _ := n.callMembers(ctx, transport.AskRedisDoor, nil) // nil can always be encoded
	for _, r := range replies {
		if r.err == nil && len(r.body) > 0 {
			addrs = append(addrs, string(r.body))
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

func (n *Node) serveRedisDoor() []byte {
	addr, _ := n.redisDoor.Load().(string)
	return []byte(addr)
}
