package middleware

import (
	"fmt"
	"net/http"
	"net/netip"

	"github.com/drossel-dev/drossel/transport/headers"
)

// ClientAddress returns the key that identifies the client of r: its IPv4 address, or the /64
// prefix of its IPv6 address, because a client can use any address in its prefix. An IPv4-mapped
// address (::ffff:1.2.3.4) counts as the IPv4 address.
//
// trustedProxies is the number of your own proxies that each request passes. Each appends its
// peer's address to X-Forwarded-For, so the client is that many entries from the right, and earlier
// entries are untrusted. If there are too few entries, if the entry is not an address, or if
// trustedProxies is 0, the peer of the connection is used.
//
// The error wraps ErrNoKey if the connection has no IP address either, as on a Unix socket.
func ClientAddress(r *http.Request, trustedProxies int) (string, error) {
	return clientKey(r, headers.Proxies{Number: trustedProxies})
}

// ClientAddressBehind is like ClientAddress, but identifies your proxies by their networks (see
// headers.Proxies).
func ClientAddressBehind(r *http.Request, trustedNetworks []netip.Prefix) (string, error) {
	return clientKey(r, headers.Proxies{Networks: trustedNetworks})
}

func clientKey(r *http.Request, proxies headers.Proxies) (string, error) {
	addr, _ := proxies.ClientOf(r)
	return addressKey(r, addr)
}

// addressKey returns the key for addr, the address of r's client. addr is the zero Addr if unknown.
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
	return fmt.Sprintf("%v: %q is not an IP address: set Options.Key, TrustedNetworks or TrustedProxies; "+
		"behind a Unix socket, the proxy must send the client's address in X-Forwarded-For, "+
		"or in Options.ClientIPHeader", ErrNoKey, e.peer)
}

func (noAddressError) Unwrap() error { return ErrNoKey }
