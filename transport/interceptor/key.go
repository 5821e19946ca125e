package interceptor

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/drossel-dev/drossel/transport/headers"
)

// PeerAddress returns the address at the other end of the connection as a key: an IPv4 address, or the /64 prefix of an IPv6 address, since
// clients move freely within theirs. An IPv4 address in IPv6 form (::ffff:1.2.3.4) is the IPv4 address. ctx is that of a call.
//
// The error wraps ErrNoKey if the connection has no IP address, as over a Unix socket.
func PeerAddress(ctx context.Context) (string, error) { return callerKey(ctx, headers.Proxies{}) }

// callerKey is PeerAddress, but for calls that came through proxies.
func callerKey(ctx context.Context, behind headers.Proxies) (string, error) {
	addr, ok := callerAddr(ctx, behind)
	if !ok {
		return "", fmt.Errorf("%w: the connection has no IP address: the server has to set Options.Key", ErrNoKey)
	}
	return headers.AddressKey(addr), nil
}

// callerAddr returns the IP address of the caller, without zone and not in mapped form.
func callerAddr(ctx context.Context, behind headers.Proxies) (netip.Addr, bool) {
	p, ok := peer.FromContext(ctx)
	if !ok || p.Addr == nil {
		return netip.Addr{}, false
	}
	if behind.Number > 0 || len(behind.Networks) > 0 {
		from := ""
		if len(behind.Networks) > 0 { // a number of proxies does not depend on it
			from = p.Addr.String()
		}
		if addr, ok := behind.Client(from, metadata.ValueFromIncomingContext(ctx, cmp.Or(behind.Header, "x-forwarded-for"))); ok {
			return addr, true
		}
	}
	if tcp, ok := p.Addr.(*net.TCPAddr); ok && tcp != nil { // nearly always, and it needs no parsing
		addr, ok := netip.AddrFromSlice(tcp.IP)
		return addr.Unmap(), ok
	}
	return headers.Address(p.Addr.String())
}

// MetadataKey returns an Options.Key that is the value of a metadata entry, such as an API key. A call without it, or with an empty one, has no
// key: its caller is refused, and never shares one bucket with others. Of several values the first counts. The name may be in any case.
//
// Callers choose what metadata says: take it from an entry that somebody has checked before, or an attacker has a new bucket for each call.
func MetadataKey(name string) func(context.Context, string, metadata.MD) (string, error) {
	name = strings.ToLower(name)
	return func(_ context.Context, _ string, md metadata.MD) (string, error) {
		if values := md.Get(name); len(values) > 0 && values[0] != "" {
			return values[0], nil
		}
		return "", fmt.Errorf("%w: the call has no metadata %s", ErrNoKey, name)
	}
}

// Attributes is what is known about any call: route, which is its full method, host, which is the authority that it names in one spelling
// (headers.Host), and ip, the address at the other end of the connection, all of it: how many bits of it count is for policies to say. What is not known is absent.
func Attributes(ctx context.Context, method string, md metadata.MD) map[string]string {
	return attributes(ctx, method, md.Get(":authority"), headers.Proxies{})
}

func attributes(ctx context.Context, method string, authority []string, behind headers.Proxies) map[string]string {
	all := map[string]string{"route": method}
	if len(authority) > 0 && authority[0] != "" {
		all["host"] = headers.Host(authority[0])
	}
	if addr, ok := callerAddr(ctx, behind); ok {
		all["ip"] = addr.String()
	}
	return all
}
