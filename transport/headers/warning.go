package headers

import (
	"cmp"
	"log/slog"
	"net/netip"
	"sync/atomic"
)

// A ProxyWarning logs once that a proxy is taken for the client, so that all clients behind it share
// one limit. It is safe for concurrent use, and must not be copied.
type ProxyWarning struct {
	// Proxies are those by which the client's address is found.
	Proxies Proxies
	// Advice ends the message, and names the settings to correct.
	Advice string
	// Logger gets the warning. Default: slog.Default.
	Logger *slog.Logger

	logged atomic.Bool
}

// sharedSpace is the address space of RFC 6598, which some load balancers and clusters use.
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// Check logs the warning if client is likely a proxy, and a header names somebody else. client is the
// address that was found for a request, or the zero Addr. header returns the values of one of the
// request's headers, by its canonical name.
//
// An untrusted public address is never reported: any client can send such headers.
func (w *ProxyWarning) Check(client netip.Addr, header func(name string) []string) {
	p := &w.Proxies
	internal := !client.IsGlobalUnicast() || client.IsPrivate() || sharedSpace.Contains(client)
	if !internal && (!p.trustsAny() || len(header(p.HeaderName())) > 0) || w.logged.Load() {
		return
	}
	for _, name := range [...]string{p.HeaderName(), forwardedFor, forwarded, "X-Real-Ip"} {
		fields := header(name)
		if len(fields) == 0 {
			continue
		}
		var leftmost string
		for leftmost = range hops(name, fields[:1]) {
		}
		origin, ok := Address(leftmost)
		if !ok || origin == client || !internal && len(p.Networks) > 0 && !p.has(client) {
			continue
		}
		if w.logged.CompareAndSwap(false, true) {
			proxy := "without an IP address"
			if client.IsValid() {
				proxy = client.String()
			}
			cmp.Or(w.Logger, slog.Default()).Warn("requests come through a proxy, which counts as their client, so that all "+
				"clients behind it share one limit: "+w.Advice, "proxy", proxy, "ignored_header", name)
		}
		return
	}
}
