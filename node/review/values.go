package review

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
)

// methods lists the HTTP and WebDAV methods.
var methods = []string{
	"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT", "TRACE", "QUERY",
	"PROPFIND", "PROPPATCH", "MKCOL", "COPY", "MOVE", "LOCK", "UNLOCK", "SEARCH", "REPORT", "PURGE",
}

// checkValues warns about values in conditions that the attribute can never have.
func (r *reviewer) checkValues() {
	paths := false // whether the file's routes are paths rather than route names
	r.forEachCondition(func(c policy.Condition, _ ...string) {
		isPath := func(text string) bool { return strings.HasPrefix(text, "/") }
		paths = paths || slices.ContainsFunc(c["route"].OneOf, isPath)
	})
	r.forEachCondition(func(c policy.Condition, path ...string) {
		if r.inEnvoyPolicy(path) {
			return
		}
		for _, name := range slices.Sorted(maps.Keys(c)) {
			for _, text := range c[name].OneOf {
				warning := ""
				switch {
				case strings.IndexAny(text, "“”„‘’‚«»") == 0: // yamltext.Slips reports typographic quotes
				case name == "host":
					warning = hostWarning(text)
				case name == "method":
					warning = methodWarning(text)
				case name == "route":
					warning = routeWarning(text, paths && !(path[0] == "policies" && r.referenced[path[1]]))
				case isAddressName(name) && !r.isAddress(name):
					warning = addressWarning(text)
				}
				if warning == "" && len(c[name].OneOf) == 1 {
					warning = keywordWarning(text)
				}
				if warning != "" {
					r.warnf(append(slices.Clone(path), name, text), "%s: %q %s", name, text, warning)
				}
			}
		}
	})
}

// keywordWarning returns a warning if text is a typo of "present" or "absent", and "" otherwise.
func keywordWarning(text string) string {
	for _, word := range []string{"present", "absent"} {
		if isTypo(text, word) {
			return "is treated as a literal value: did you mean " + word + "?"
		}
	}
	return ""
}

// hostWarning returns a warning about a host pattern, or "".
func hostWarning(text string) string {
	host := text
	if _, rest, found := strings.Cut(text, "://"); found {
		host = rest
	}
	if host, _, _ = strings.Cut(host, "/"); host != text {
		return "never matches, because a host has no scheme or path: write " + strconv.Quote(policy.Host(host))
	}
	if _, port, err := net.SplitHostPort(text); err == nil {
		return "matches every port, not only " + port + ", because clients choose the port in the Host header: write " +
			strconv.Quote(policy.Host(text))
	}
	return ""
}

// methodWarning returns a warning about a method, or "". Clients may send any method, so an unknown
// one is accepted unless it resembles a standard one.
func methodWarning(text string) string {
	upper := strings.ToUpper(text)
	if slices.Contains(methods, text) {
		return ""
	}
	if slices.Contains(methods, upper) {
		return "never matches, because methods are upper case: write " + strconv.Quote(upper)
	}
	for _, known := range methods {
		if isMisspelling(text, known) {
			return "is not a standard method: did you mean " + strconv.Quote(known) + "?"
		}
	}
	return ""
}

// routeWarning returns a warning about a route that cannot be a path, or "". Such a route may be a
// route name, unless paths indicates that the file's other routes are paths.
func routeWarning(text string, paths bool) string {
	method, rest, _ := strings.Cut(text, " ")
	switch {
	case strings.HasPrefix(text, "/"), strings.HasPrefix(text, "*"):
		return ""
	case strings.HasPrefix(text, "^"):
		return "never matches, because routes are not regular expressions: start with a slash, and use * for any text"
	case slices.Contains(methods, strings.ToUpper(method)) && strings.HasPrefix(strings.TrimSpace(rest), "/"):
		return "never matches, because a route has no method: write method: " + strings.ToUpper(method) +
			" and route: " + strconv.Quote(strings.TrimSpace(rest))
	case strings.Contains(text, "://"):
		return "never matches, because a route has no scheme or host: write " + strconv.Quote(headers.Path(text))
	case paths || strings.Contains(text, "/"):
		return "never matches, because paths start with a slash: write " + strconv.Quote("/"+text)
	}
	return ""
}

// addressWarning returns a warning about an address that is compared as text but is not in
// canonical form, or "".
func addressWarning(text string) string {
	if a, err := netip.ParseAddr(text); err == nil && a.String() != text {
		return "never matches, because addresses are sent in canonical form: write " + strconv.Quote(a.String())
	}
	return ""
}
