package headers

import (
	"cmp"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
)

// A ProxyWarning logs once if too few proxies are trusted, so that one of them counts as the client.
// It is safe for concurrent use, and must not be copied.
type ProxyWarning struct {
	// Proxies is the configuration with which the client's address was found.
	Proxies Proxies
	// Advice ends the message, and names the settings to correct.
	Advice string
	// Logger gets the warning. Default: slog.Default.
	Logger *slog.Logger

	logged       atomic.Bool
	once         sync.Once
	trustsPublic bool // a proxy may have a public address
}

// Check logs the warning if client is probably a proxy and a forwarding header names another
// address. client is the address that was found for a request, or the zero Addr. header returns the
// values of a request header by its canonical name.
//
// An untrusted public address is never reported, because any client can send such headers.
func (w *ProxyWarning) Check(client netip.Addr, header func(name string) []string) {
	p := &w.Proxies
	w.once.Do(func() {
		w.trustsPublic = len(p.Networks) == 0 && p.Number > 0 ||
			slices.ContainsFunc(p.Networks, func(n netip.Prefix) bool {
				return !isInternal(n.Addr().Unmap())
			})
		w.logged.Store(!p.isSet() || slices.Contains(p.Networks, noProxy))
	})
	internal := isInternal(client)
	if !internal && (!w.trustsPublic || len(header(p.HeaderName())) > 0) || w.logged.Load() {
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
		origin, ok := Proxies{Header: name}.address(leftmost)
		if !ok || origin == client || !internal && len(p.Networks) > 0 && !p.contains(client) {
			continue
		}
		if w.logged.CompareAndSwap(false, true) {
			proxy := "without an IP address"
			if client.IsValid() {
				proxy = client.String()
			}
			cmp.Or(w.Logger, slog.Default()).Warn("requests come through a proxy, which counts as their client, "+
				"so that all clients behind it share one limit: "+w.Advice, "proxy", proxy, "ignored_header", name)
		}
		return
	}
}
