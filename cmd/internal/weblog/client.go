package weblog

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
)

// Client selects the client address of a request for which the log has both the peer address of the
// connection and a forwarding header such as X-Forwarded-For.
type Client string

const (
	// Auto uses the header only if the peer is a trusted proxy. From any other peer, the header could
	// be forged.
	Auto Client = "auto"
	// Peer uses the peer address.
	Peer Client = "peer"
	// Forwarded uses the header whenever it is present. It suits a proxy with a public address.
	Forwarded Client = "forwarded"
)

// ErrClient is returned for an invalid Client value.
var ErrClient = errors.New("want auto, peer or forwarded")

// Valid returns ErrClient unless c is Auto, Peer or Forwarded.
func (c Client) Valid() error {
	if c != Auto && c != Peer && c != Forwarded {
		return ErrClient
	}
	return nil
}

// An origin records where the client address of an entry came from.
type origin int

const (
	fromPeer     origin = iota
	fromHeader          // a forwarding header
	fromChain           // a forwarding header with further addresses before it, so possibly a CDN
	headerUnused        // the peer; a header was ignored because the peer is not trusted
	fromPrivate         // a private peer without a header, possibly a proxy
	numOrigins
)

// A clientRule determines the client addresses of a log.
type clientRule struct {
	mode    Client
	proxies []netip.Prefix // nil for all private networks
}

// setClient sets s.IP to the client address that rule selects, and returns its origin.
func (s *record) setClient(rule clientRule) origin {
	if i := strings.LastIndexByte(s.peer, ','); i >= 0 { // the header is logged in place of the peer
		s.forwarded, s.peer = s.peer, strings.TrimSpace(s.peer[i+1:])
	}
	s.IP = bareAddress(s.peer)
	if rule.mode == Peer && s.peer != "" {
		return fromPeer
	}
	if s.forwarded == "" {
		if s.IP != "" && (clientRule{}).isProxy(s.IP) {
			return fromPrivate
		}
		return fromPeer
	}
	client, more := rule.forwardedFor(s.forwarded)
	switch {
	case client == "" || client == s.IP && !more:
		return fromPeer
	case client != s.IP && rule.mode == Auto && !rule.isProxy(s.IP):
		return headerUnused
	}
	s.IP = client
	if more {
		return fromChain
	}
	return fromHeader
}

// forwardedFor returns the client in an X-Forwarded-For list, and reports whether further elements
// precede it. Each proxy appends its peer, so the client is the last address that is not a trusted
// proxy, or the first address if all are. Invalid elements are skipped.
func (rule clientRule) forwardedFor(list string) (client string, more bool) {
	for list != "" {
		rest, last := "", list
		if i := strings.LastIndexByte(list, ','); i >= 0 {
			rest, last = list[:i], list[i+1:]
		}
		list = rest
		last = bareAddress(strings.TrimSpace(last))
		addr, err := netip.ParseAddr(last)
		if err != nil {
			continue
		}
		client = last
		if !rule.trusts(addr) {
			return client, list != ""
		}
	}
	return client, false
}

// isProxy reports whether peer is a trusted address or a Unix socket.
func (rule clientRule) isProxy(peer string) bool {
	addr, err := netip.ParseAddr(peer)
	if err != nil {
		return peer == "" || strings.HasPrefix(peer, "unix:") || peer == "@"
	}
	return rule.trusts(addr)
}

func (rule clientRule) trusts(addr netip.Addr) bool {
	if rule.proxies == nil {
		return isPrivate(addr)
	}
	addr = addr.Unmap().WithZone("")
	return slices.ContainsFunc(rule.proxies, func(network netip.Prefix) bool { return network.Contains(addr) })
}

// sharedAddressSpace is the carrier-grade NAT range of RFC 6598, which load balancers also use.
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

func isPrivate(addr netip.Addr) bool {
	addr = addr.Unmap()
	return addr.IsPrivate() || addr.IsLoopback() || addr.IsLinkLocalUnicast() || sharedAddressSpace.Contains(addr)
}

// bareAddress strips the port and brackets from an address, and unmaps an IPv4-mapped IPv6 address.
func bareAddress(s string) string {
	if addr, err := netip.ParseAddr(s); err == nil {
		if addr.Is4In6() {
			return addr.Unmap().String()
		}
		return s
	}
	if i := strings.LastIndexByte(s, ':'); i > 0 && !strings.HasPrefix(s, "unix:") {
		colons := strings.Count(s, ":")
		if _, ok := parseNumber(s[i+1:], 5); ok && (colons == 1 || s[i-1] == ']' || colons == 8) {
			s = s[:i]
		}
	}
	if inner := strings.TrimSuffix(strings.TrimPrefix(s, "["), "]"); inner != s && isAddress(inner) {
		return bareAddress(inner)
	}
	return s
}

// isAddress reports whether s is an IP address without a port.
func isAddress(s string) bool {
	if len(s) < 2 || s[0] > 'f' { // fast path for most other fields
		return false
	}
	_, err := netip.ParseAddr(s)
	return err == nil
}

// isAddressList reports whether s is a comma-separated list of IP addresses. Proxies may add ports,
// and write "unknown" for an address that they hide.
func isAddressList(s string) bool {
	found := false
	for part := range strings.SplitSeq(s, ",") {
		if part = strings.TrimSpace(part); isAddress(part) || strings.Contains(s, ",") && isAddress(bareAddress(part)) {
			found = true
		} else if part != "unknown" {
			return false
		}
	}
	return found
}
