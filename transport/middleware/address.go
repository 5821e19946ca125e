package middleware

import (
	"fmt"
	"net/http"
	"net/netip"

	"github.com/drossel-dev/drossel/transport/headers"
)

// ClientAddress returns the address that a client is told by: an IPv4 address, or the /64 prefix of an IPv6 address,
// since clients move freely within theirs. An IPv4 address in IPv6 form (::ffff:1.2.3.4) is the IPv4 address.
//
// trustedProxies is how many proxies of your own each request passes. Each of them appends the address it got the
// request from to X-Forwarded-For, so the client is that many entries from the right; what stands before is hearsay. If
// there are fewer entries, or that one is no address, it is the peer of the connection, as with 0 proxies.
//
// The error wraps ErrNoKey if the connection has no IP address either, as behind a Unix socket.
func ClientAddress(r *http.Request, trustedProxies int) (string, error) {
	return clientKey(r, headers.Proxies{Number: trustedProxies})
}

// ClientAddressBehind does what ClientAddress does where proxies of your own are known by their networks (see headers.Proxies).
func ClientAddressBehind(r *http.Request, trustedNetworks []netip.Prefix) (string, error) {
	return clientKey(r, headers.Proxies{Networks: trustedNetworks})
}

func clientKey(r *http.Request, behind headers.Proxies) (string, error) {
	addr, _ := behind.ClientOf(r)
	return addressKey(r, addr)
}

// addressKey returns the key of the client of r, whose address is addr or unknown.
func addressKey(r *http.Request, addr netip.Addr) (string, error) {
	switch {
	case !addr.IsValid():
		return "", noAddressError{r.RemoteAddr}
	case addr.Is4():
		return addressText(r, addr), nil
	}
	return headers.AddressKey(addr), nil
}

// addressText is addr.String, without an allocation if addr is the IPv4 peer of r.
func addressText(r *http.Request, addr netip.Addr) string {
	var buf [len("ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff")]byte
	text := addr.AppendTo(buf[:0])
	if peer := r.RemoteAddr; len(peer) >= len(text) && peer[:len(text)] == string(text) {
		return peer[:len(text)]
	}
	return string(text)
}

// noAddressError reports that neither the connection nor a trusted proxy gives the client's address.
type noAddressError struct{ peer string }

func (e noAddressError) Error() string {
	return fmt.Sprintf("%v: %q is no IP address: set Options.Key, TrustedNetworks or TrustedProxies; behind a Unix socket, "+
		"the proxy must send the client's address in X-Forwarded-For, or in Options.ClientIPHeader", ErrNoKey, e.peer)
}

func (noAddressError) Unwrap() error { return ErrNoKey }
