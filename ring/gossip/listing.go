package gossip

import (
	"context"
	"net/netip"
)

// Listing resolves the seeds, and returns each address with the ID of the newest live process there, or
// with "" if gossip knows none. It contacts no node, and fails if any seed cannot be resolved.
//
// A dual-stack name lists every instance twice, so only the address family that this node advertises
// is included.
func (g *Gossip) Listing(ctx context.Context) (map[netip.AddrPort]string, error) {
	listed := make(map[netip.AddrPort]string)
	known := g.roster.idsByAddr()
	for _, s := range g.seeds {
		addrs, err := s.resolve(ctx, g.resolver)
		if err != nil {
			return nil, err
		}
		for _, addr := range addrs {
			switch {
			case addr.Addr().Is4() != g.self.advertised.Addr().Is4():
			case g.self.contains(addr):
				listed[addr] = g.cfg.Self.ID
			default:
				listed[addr] = known[addr]
			}
		}
	}
	return listed, nil
}

// idsByAddr returns the ID of the newest other process at each gossip address.
func (r *roster) idsByAddr() map[netip.AddrPort]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	ids := make(map[netip.AddrPort]string, len(r.addrs))
	for id, addr := range r.addrs {
		if r.others[id].Boot >= r.others[ids[addr]].Boot {
			ids[addr] = id
		}
	}
	return ids
}
