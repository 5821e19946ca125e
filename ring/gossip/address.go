package gossip

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// seed is one entry of Config.Seeds.
type seed struct {
	text string // as configured, for messages
	host string // an IP address or a DNS name
	port uint16
}

func parseBind(text string) (netip.AddrPort, error) {
	host, port, err := splitPort(text)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("is %q, want ip:port such as 127.0.0.1:7946, or :7946 for all interfaces", text)
	}
	if host == "" {
		return netip.AddrPortFrom(netip.IPv6Unspecified(), port), nil
	}
	ip, err := netip.ParseAddr(host)
	if err != nil || ip.Zone() != "" {
		return netip.AddrPort{}, fmt.Errorf("is %q, want an ip before the port, not a name or a zone", text)
	}
	return netip.AddrPortFrom(ip.Unmap(), port), nil
}

func parseAdvertise(text string) (netip.AddrPort, error) {
	if text == "" {
		return netip.AddrPort{}, nil
	}
	ip, err := netip.ParseAddr(text)
	var port uint16
	if err != nil {
		var addrPort netip.AddrPort
		addrPort, err = netip.ParseAddrPort(text)
		ip, port = addrPort.Addr(), addrPort.Port()
	}
	if err != nil || ip.Zone() != "" || ip.IsUnspecified() {
		return netip.AddrPort{}, fmt.Errorf("is %q, want an ip or ip:port at which other nodes reach this one", text)
	}
	return netip.AddrPortFrom(ip.Unmap(), port), nil
}

func parseSeed(text string) (seed, error) {
	host, port, err := splitPort(strings.TrimPrefix(text, "dns:///"))
	if err != nil || host == "" || port == 0 || strings.ContainsAny(host, "/%") {
		return seed{}, fmt.Errorf("have %q, want host:port such as 10.0.0.7:7946, or dns:///name:port", text)
	}
	return seed{text: text, host: host, port: port}, nil
}

func splitPort(text string) (host string, port uint16, err error) {
	host, digits, err := net.SplitHostPort(text)
	if err != nil {
		return "", 0, err
	}
	number, err := strconv.ParseUint(digits, 10, 16)
	return host, uint16(number), err
}

// selfAddrs has the addresses at which this node would reach itself.
type selfAddrs struct {
	bound, advertised netip.AddrPort
	local             []netip.Addr // the host's addresses; set only if all interfaces are bound
}

func newSelfAddrs(bound, advertised netip.AddrPort) (selfAddrs, error) {
	s := selfAddrs{bound: bound, advertised: advertised}
	if !bound.Addr().IsUnspecified() {
		return s, nil
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return selfAddrs{}, fmt.Errorf("list this host's addresses, to recognize them among the seeds: %w", err)
	}
	for _, addr := range addrs {
		if prefix, err := netip.ParsePrefix(addr.String()); err == nil {
			s.local = append(s.local, prefix.Addr().Unmap().WithZone(""))
		}
	}
	return s, nil
}

func (s selfAddrs) contains(addr netip.AddrPort) bool {
	if addr == s.bound || addr == s.advertised {
		return true
	}
	if !s.bound.Addr().IsUnspecified() || addr.Port() != s.bound.Port() {
		return false
	}
	// All of 127.0.0.0/8 is local, although only 127.0.0.1 is listed as an interface address.
	return addr.Addr().IsLoopback() || slices.Contains(s.local, addr.Addr())
}
