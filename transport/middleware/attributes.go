package middleware

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/drossel-dev/drossel/transport/headers"
)

// HeaderKey returns an Options.Key that is the value of a header, such as an API key. A request without it, or with an empty one, has
// no key: its clients are refused, and never share one bucket. Of several values the first counts.
//
// Clients choose what a header says: take it from one that somebody has checked before, or an attacker has a new bucket for each request.
func HeaderKey(name string) func(*http.Request) (string, error) {
	return func(r *http.Request) (string, error) {
		if value := r.Header.Get(name); value != "" {
			return value, nil
		}
		return "", fmt.Errorf("%w: the request has no header %s", ErrNoKey, name)
	}
}

// Attributes is what is known about any request: method; host, in one spelling (headers.Host); route, which is the path
// pattern that http.ServeMux has found for it, or its path in one spelling (headers.Path); and ip, the client's address as ClientAddress
// finds it, but all of it: how many bits of it count is for policies to say. What is not known is absent.
//
// Behind the pattern "/" of a ServeMux every route is "/". For policies that go by the path, put the middleware around the ServeMux.
func Attributes(r *http.Request, trustedProxies int) map[string]string {
	addr, _ := headers.Proxies{Number: trustedProxies}.ClientOf(r)
	return attributes(r, addr)
}

// AttributesBehind does what Attributes does where proxies of your own are known by their networks (see headers.Proxies).
func AttributesBehind(r *http.Request, trustedNetworks []netip.Prefix) map[string]string {
	addr, _ := headers.Proxies{Networks: trustedNetworks}.ClientOf(r)
	return attributes(r, addr)
}

func attributes(r *http.Request, client netip.Addr) map[string]string {
	all := map[string]string{"method": r.Method}
	if slash := strings.IndexByte(r.Pattern, '/'); slash >= 0 {
		all["route"] = r.Pattern[slash:] // without method and host
	} else {
		all["route"] = headers.Path(r.URL.EscapedPath())
	}
	if r.Host != "" {
		all["host"] = headers.Host(r.Host)
	}
	if client.IsValid() {
		all["ip"] = addressText(r, client)
	}
	return all
}
