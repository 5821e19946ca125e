package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
)

// HostCheck keeps web pages from exploiting their visitor's unauthenticated access to a node. A
// page can send a cross-origin request, or point its own name at the node (DNS rebinding).
type HostCheck struct {
	Allowed []string // further names of the node, which may start with "*."

	setting string   // the name of Allowed in error messages, such as a flag
	own     []string // the node's names in other settings, and the machine's host name
	origins http.CrossOriginProtection
}

// Prepare validates Allowed, and records the node's own names, which may be given as addresses.
// Error messages refer to Allowed as setting.
func (h *HostCheck) Prepare(setting string, own ...string) error {
	h.setting = setting
	for i, name := range h.Allowed {
		h.Allowed[i] = hostName(name)
		if rest := strings.TrimPrefix(name, "*."); name != "*" && (rest == "" || strings.ContainsAny(rest, "*/ ")) {
			return fmt.Errorf("%s has %q, want a name such as drossel.example.com or *.example.com", setting, name)
		}
	}
	machine, _ := os.Hostname() // without one, the other names remain
	for _, addr := range append(own, machine) {
		h.own = append(h.own, hostName(addr[strings.LastIndexByte(addr, '/')+1:])) // as in dns:///name:port
	}
	return nil
}

// Check returns an error if a call without a token may come from a foreign web page.
func (h *HostCheck) Check(c *door.Caller, needed access.Role, loopback bool) error {
	verb, path, isHTTP := strings.Cut(c.Method, " ")
	if !isHTTP {
		return nil
	}
	if needed == access.Check && c.Header("Origin") == nil && c.Header("Sec-Fetch-Site") == nil {
		return nil // no page has sent it, which spares most checks the work below
	}
	r := http.Request{Method: verb, Host: c.Host, URL: &url.URL{Path: path}, Header: http.Header{
		"Origin": c.Header("Origin"), "Sec-Fetch-Site": c.Header("Sec-Fetch-Site"),
	}}
	origin := r.Header.Get("Origin")
	_, originHost, _ := strings.Cut(origin, "://")
	if h.origins.Check(&r) != nil && !h.isAllowed(hostName(originHost)) {
		return fmt.Errorf("%w: a web page from %.100q may not call this node without a token: send a token, or add "+
			"the page's host name to %s", door.ErrForbidden, origin, h.setting)
	}

	// Browsers send Origin with all requests except reads, and a rebound name has no valid
	// certificate. A browser's reads look like those of any program. They are refused only on
	// loopback: elsewhere a node has names that it cannot know, and anybody who can reach it may
	// read anyway.
	fromPage := strings.HasPrefix(origin, "http://") && (loopback || !strings.HasPrefix(path, "/ui/"))
	if c.TLS != nil || !fromPage && (!loopback || needed == access.Check) || h.isOwn(hostName(c.Host)) {
		return nil
	}
	return fmt.Errorf("%w: %.100q is not a known name of this node: use its IP address, send a token, or add the name "+
		"to %s", door.ErrForbidden, hostName(c.Host), h.setting)
}

func (h *HostCheck) isAllowed(name string) bool {
	return slices.ContainsFunc(h.Allowed, func(pattern string) bool {
		suffix, wildcard := strings.CutPrefix(pattern, "*")
		return name == pattern || wildcard && strings.HasSuffix(name, suffix)
	})
}

// privateSuffixes end names that cannot be registered in the public DNS.
var privateSuffixes = []string{".localhost", ".local", ".localdomain", ".internal", ".home.arpa", ".svc", ".consul"}

// isOwn reports whether a name was configured for the node, or cannot be controlled by an attacker.
func (h *HostCheck) isOwn(name string) bool {
	if _, err := netip.ParseAddr(name); err == nil || !strings.Contains(name, ".") {
		return true
	}
	if h.isAllowed(name) || slices.Contains(h.own, name) ||
		slices.ContainsFunc(privateSuffixes, func(suffix string) bool { return strings.HasSuffix(name, suffix) }) {
		return true
	}
	addrs, _ := hostsFile.LookupHost(context.Background(), name)
	return len(addrs) > 0
}

// hostsFile resolves names from the machine's hosts file alone, because an attacker controls the
// DNS records of a rebound name.
var hostsFile = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}}

// hostName returns the host of an address in canonical form.
func hostName(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(addr, "[]"), "."))
}
