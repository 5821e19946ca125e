package transport

import (
	"net"
	"net/netip"
)

// NetworkOf returns the prefix that identifies the client at addr, for per-client accounting. That
// is the whole address for IPv4, and the /64 for IPv6, because one machine may control an entire
// /64. It returns the zero Prefix if addr is not an IP address.
func NetworkOf(addr net.Addr) (network netip.Prefix) {
	addrPort, err := netip.ParseAddrPort(addr.String())
	if err != nil {
		return network
	}
	ip, bits := addrPort.Addr().Unmap().WithZone(""), 32
	if ip.Is6() {
		bits = 64
	}
	network, _ = ip.Prefix(bits) // cannot fail: bits fits the address family
	return network
}
