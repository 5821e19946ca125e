package web

import (
	"log/slog"
	"net/http"

	"github.com/drossel-dev/drossel/transport/headers"
)

// An attributeReader reads the attributes of a request from the headers that a gateway sends.
type attributeReader struct {
	headerNames map[string]string
	warning     headers.ProxyWarning
}

func newAttributeReader(cfg *AuthConfig, log *slog.Logger) *attributeReader {
	from := Forwarded()
	for name, header := range cfg.Attributes {
		if from[name] = http.CanonicalHeaderKey(header); header == "" {
			delete(from, name)
		}
	}
	return &attributeReader{headerNames: from, warning: headers.ProxyWarning{
		Proxies: headers.Proxies{Number: cfg.TrustedProxies, Networks: cfg.TrustedNetworks, Header: from["ip"]},
		Logger:  log,
		Advice: "set --trusted-networks or --trusted-proxies to include the proxy, " +
			"and --auth-attribute ip=HEADER if the gateway does not send X-Forwarded-For",
	}}
}

func (a *attributeReader) read(h http.Header) map[string]string {
	proxies := &a.warning.Proxies
	attrs := attributes(h, a.headerNames, *proxies)
	if proxies.Header != "" && (proxies.Number > 0 || len(proxies.Networks) > 0) {
		ip, _ := headers.Address(attrs["ip"])
		a.warning.Check(ip, func(name string) []string { return h[name] })
	}
	return attrs
}

// attributes reads attributes from h. from maps each attribute to a canonical header name.
func attributes(h http.Header, from map[string]string, proxies headers.Proxies) map[string]string {
	attrs := make(map[string]string, len(from))
	for name, header := range from {
		values := h[header]
		switch {
		case name == "ip":
			if ip, ok := proxies.Forwarded(values); ok {
				attrs[name] = ip.String()
			}
		case len(values) != 1 || values[0] == "":
		case name == "route":
			if route := headers.Path(values[0]); route != "" {
				attrs[name] = route
			}
		case name == "host":
			attrs[name] = headers.Host(values[0])
		default:
			attrs[name] = values[0]
		}
	}
	return attrs
}
