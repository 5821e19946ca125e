package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
)

// resolver is the part of net.Resolver that this package uses.
type resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// resolve returns all addresses of the seed. An IP address needs no lookup.
func (s seed) resolve(ctx context.Context, dns resolver) ([]netip.AddrPort, error) {
	if ip, err := netip.ParseAddr(s.host); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(ip.Unmap(), s.port)}, nil
	}
	ips, err := dns.LookupNetIP(ctx, "ip", s.host)
	if err != nil {
		return nil, fmt.Errorf("seed %s: %w; check the name, or wait until it is published: it is looked up again at "+
			"the next join", s.text, err)
	}
	addrs := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		addrs[i] = netip.AddrPortFrom(ip.Unmap().WithZone(""), s.port)
	}
	return addrs, nil
}

// defaultRouteProbes are in the documentation networks (RFC 5737, RFC 3849), so they match only the
// default route.
var defaultRouteProbes = []string{"192.0.2.1:9", "[2001:db8::1]:9"}

// outboundIP returns the local address that other nodes are most likely to reach. In order of
// preference, that is the source address for the first remote seed, for a seed on this host, or for
// the default route. Without any route it fails if there are seeds, and otherwise returns
// interfaceIP.
func outboundIP(ctx context.Context, seeds []seed, dns resolver) (netip.Addr, error) {
	var loopback netip.Addr
	for _, s := range seeds {
		addrs, err := s.resolve(ctx, dns)
		if err != nil {
			continue // Join reports the error; try the next seed
		}
		for _, addr := range addrs {
			switch ip, err := sourceIP(ctx, addr.String()); {
			case err != nil:
			case !ip.IsLoopback():
				return ip, nil
			case !loopback.IsValid():
				loopback = ip
			}
		}
	}
	if loopback.IsValid() {
		return loopback, nil
	}
	for _, addr := range defaultRouteProbes {
		if ip, err := sourceIP(ctx, addr); err == nil {
			return ip, nil
		}
	}
	if len(seeds) > 0 {
		return netip.Addr{}, fmt.Errorf("%w: no seed can be routed to, so the address to advertise is unknown; "+
			"set Advertise (--gossip-advertise) to the IP address at which other nodes reach this one", ErrConfig)
	}
	return interfaceIP(), nil
}

// interfaceIP returns the first global unicast address of an interface, for networks without a
// default route. If there is none, the node is alone, and it returns the loopback address.
func interfaceIP() netip.Addr {
	addrs, _ := net.InterfaceAddrs()
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr().IsGlobalUnicast() {
			return prefix.Addr().Unmap()
		}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// sourceIP asks the kernel for the source address of packets to addr. Connecting a UDP socket sends
// nothing.
func sourceIP(ctx context.Context, addr string) (netip.Addr, error) {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "udp", addr)
	if err != nil {
		return netip.Addr{}, err
	}
	defer conn.Close()
	local, err := netip.ParseAddrPort(conn.LocalAddr().String())
	if err != nil {
		return netip.Addr{}, err
	}
	return local.Addr().Unmap().WithZone(""), nil
}
