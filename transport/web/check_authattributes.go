package web

import (
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/route"
)

// An attributeReader reads the attributes of a request from the headers that a gateway sends.
type attributeReader struct {
	headerNames    map[string]string
	secrets        string // the attributes whose headers carry credentials, separated by commas
	warning        headers.ProxyWarning
	mayHaveProxies bool
}

func newAttributeReader(cfg *AuthConfig, log *slog.Logger) *attributeReader {
	from := Forwarded()
	var secrets []string
	for name, header := range cfg.Attributes {
		list := strings.Split(header, ",")
		for i := range list {
			list[i] = http.CanonicalHeaderKey(strings.TrimSpace(list[i]))
		}
		if name == "ip" && len(list) > 1 {
			panic("web: AuthConfig.Attributes: clients can forge a second header for ip: name the one that your proxies write")
		}
		if slices.ContainsFunc(list, headers.CarriesCredentials) {
			secrets = append(secrets, name)
		}
		from[name] = strings.Join(list, ",")
		if header == "" {
			delete(from, name)
		}
	}
	proxies := headers.Proxies{Number: cfg.TrustedProxies, Networks: cfg.TrustedNetworks, Header: from["ip"]}
	mayHaveProxies := cfg.MayHaveProxies && len(proxies.Networks) == 0 && proxies.Header == Forwarded()["ip"]
	return &attributeReader{headerNames: from, secrets: strings.Join(secrets, ","), mayHaveProxies: mayHaveProxies, warning: headers.ProxyWarning{
		Proxies: proxies,
		Logger:  log,
		Advice: "set --trusted-networks or --trusted-proxies to include the proxy, " +
			"and --auth-attribute ip=HEADER if the gateway does not send X-Forwarded-For",
	}}
}

// read returns the attributes in h. If an untrusted proxy seems to hide the client, it warns or, with
// mayHaveProxies, sets ip to policy.AddressInDoubt.
func (a *attributeReader) read(h http.Header) map[string]string {
	proxies := &a.warning.Proxies
	attrs := attributes(h, a.headerNames, *proxies)
	isConfigured := proxies.Number > 0 || len(proxies.Networks) > 0 || proxies.Header != "X-Forwarded-For"
	if proxies.Header == "" || !isConfigured {
		return attrs
	}
	ip, _ := headers.Address(attrs["ip"])
	// Only the gateway's own header counts, because it passes the others on from its client.
	hops := func(name string) []string {
		if name != proxies.Header {
			return nil
		}
		return h[name]
	}
	switch {
	case !a.mayHaveProxies:
		a.warning.Check(ip, func(name string) []string { return h[name] })
	case headers.Proxies{}.InDoubt(ip, hops) && attrs["method"] != http.MethodOptions:
		attrs["ip"] = policy.AddressInDoubt
	}
	return attrs
}

// markSecrets names the attributes that a node must not show. See policy.Request.IsCredential.
func (a *attributeReader) markSecrets(attrs map[string]string) {
	if a.secrets != "" {
		attrs["secret_attributes"] = a.secrets
	}
}

// attributes reads attributes from h. from maps each attribute to canonical header names,
// separated by commas.
func attributes(h http.Header, from map[string]string, proxies headers.Proxies) map[string]string {
	attrs := make(map[string]string, len(from))
	for name, list := range from {
		values := firstHeader(h, list)
		switch {
		case name == "ip":
			if ip, ok := proxies.Forwarded(values); ok {
				attrs[name] = ip.String()
			}
		case len(values) != 1 || values[0] == "": // absent, empty or repeated
		case name == "route":
			route.Set(attrs, values[0], "")
		case name == "host":
			attrs[name] = headers.Host(values[0])
		default:
			attrs[name] = values[0]
		}
	}
	return attrs
}

// firstHeader returns the values of the first header in list that is neither absent nor empty.
func firstHeader(h http.Header, list string) []string {
	for header := range strings.SplitSeq(list, ",") {
		if values := h[header]; len(values) > 1 || len(values) == 1 && values[0] != "" {
			return values
		}
	}
	return nil
}
