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
				listed[addr] = g.roster.idAt(addr)
			}
		}
	}
	return listed, nil
}

// idAt returns the ID of the newest other process at a gossip address, or "".
func (r *roster) idAt(addr netip.AddrPort) (newest string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, at := range r.addrs {
		if at == addr && r.others[id].Boot >= r.others[newest].Boot {
			newest = id
		}
	}
	return newest
}
