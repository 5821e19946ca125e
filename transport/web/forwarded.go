package web

import (
	"log/slog"
	"net/http"

	"github.com/drossel-dev/drossel/transport/headers"
)

// An attributeReader reads the attributes of a request from the headers that a gateway sends.
type attributeReader struct {
	from    map[string]string
	warning headers.ProxyWarning
}

func newAttributeReader(cfg *AuthConfig, log *slog.Logger) *attributeReader {
	from := Forwarded()
	for name, header := range cfg.Attributes {
		if from[name] = http.CanonicalHeaderKey(header); header == "" {
			delete(from, name)
		}
	}
	return &attributeReader{from: from, warning: headers.ProxyWarning{
		Proxies: headers.Proxies{Number: cfg.TrustedProxies, Networks: cfg.TrustedNetworks, Header: from["ip"]},
		Logger:  log,
		Advice: "set --trusted-networks or --trusted-proxies to include the proxy, and --auth-attribute ip=HEADER if the " +
			"gateway does not send X-Forwarded-For",
	}}
}

func (a *attributeReader) read(h http.Header) map[string]string {
	behind := &a.warning.Proxies
	all := attributes(h, a.from, *behind)
	if behind.Header != "" && (behind.Number > 0 || len(behind.Networks) > 0) {
		ip, _ := headers.Address(all["ip"])
		a.warning.Check(ip, func(name string) []string { return h[name] })
	}
	return all
}

// attributes reads attributes from the headers with these canonical names.
func attributes(h http.Header, from map[string]string, behind headers.Proxies) map[string]string {
	all := make(map[string]string, len(from))
	for name, header := range from {
		values := h[header]
		switch {
		case name == "ip":
			if ip, ok := behind.Forwarded(values); ok {
				all[name] = ip.String()
			}
		case len(values) != 1 || values[0] == "":
		case name == "route":
			if route := headers.Path(values[0]); route != "" {
				all[name] = route
			}
		case name == "host":
			all[name] = headers.Host(values[0])
		default:
			all[name] = values[0]
		}
	}
	return all
}
