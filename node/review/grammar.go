package review

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// This file defines what a method, a route, a host and an address in a condition may look like. Anything
// else is the notation of another program, which would be compared as text and never match. Each function
// returns why a value is invalid, or "". The grammar decides, and the other cases only choose the advice.

// valueProblem checks a value of the named attribute. list has all values of its test.
func valueProblem(name, text string, list []string) string {
	switch {
	case name == "method":
		return methodProblem(text)
	case name == "route":
		return routeProblem(text, list)
	case name == "host":
		return hostProblem(text)
	case policy.IsAddressName(name):
		return addressProblem(text)
	}
	return ""
}

// listAdvice returns how to write the values in text as a list, or "" unless each of several is valid.
func listAdvice(text, separators string, problem func(string) string) string {
	values := strings.FieldsFunc(text, func(c rune) bool { return strings.ContainsRune(separators, c) })
	if len(values) < 2 || slices.ContainsFunc(values, func(v string) bool { return problem(v) != "" }) {
		return ""
	}
	for i, v := range values {
		values[i] = yamlName(v)
	}
	return "is one value, and never matches: write [" + strings.Join(values, ", ") + "]"
}

// methods lists the HTTP and WebDAV methods.
var methods = []string{
	"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT", "TRACE", "QUERY",
	"PROPFIND", "PROPPATCH", "MKCOL", "COPY", "MOVE", "LOCK", "UNLOCK", "SEARCH", "REPORT", "PURGE",
}

// methodName matches any method of HTTP, and those of RPC protocols, such as tools/call.
var methodName = regexp.MustCompile(`^/?[\w*]+(?:[./:-][\w*]+)*$`)

func methodProblem(text string) string {
	meant := policy.Corrected("method", text)
	isUnknown := func(word string) bool { return !slices.Contains(methods, word) }
	words := strings.FieldsFunc(meant, func(c rune) bool { return c < 'A' || c > 'Z' })
	switch {
	case len(words) > 1 && !slices.ContainsFunc(words, isUnknown) && !strings.ContainsAny(meant, "!~"):
		return "is one value, and never matches: write [" + strings.Join(words, ", ") + "]"
	case meant == "ANY", meant == "ALL", meant == ".*":
		return "never matches: remove the condition to match every method"
	case !methodName.MatchString(meant):
		return "is not a method: write one such as POST, a list such as [POST, PUT], or not: {method: GET}"
	}
	if known := correction(meant, methods); known != "" {
		return "is not a standard method: write " + strconv.Quote(known)
	}
	return ""
}

var (
	// routeSegment matches a segment in which "*" stands for each parameter. Punctuation that is syntax
	// elsewhere is valid only where paths have it: gpt:predict, Items(7), $batch, c++, a;v=1 and 52.5,13.4.
	routeSegment = regexp.MustCompile(`^(?:\$\pL)?(?:` + strings.Join([]string{
		`[\pL\pM\pN\p{So}_.~@&='*-]`,
		`%[[:xdigit:]]{2}`,
		`[\pL\pN_*](?::+[\pL\pN_*]+|\++|;[\pL*]|\([\pL\pN_.,='*-]*\))+`,
		`[\d*](?:,-?[\d*]+)+`,
	}, "|") + `)*$`)
	// validParameter matches the parameters of policy.Condition.
	validParameter = regexp.MustCompile(`\{[\w-]+(?:\.\.\.)?\}|\{\$\}$`)
	// namedWildcard matches the /*name of Express, Gin and Rails.
	namedWildcard = regexp.MustCompile(`/\*(\pL\w*)(?:/|$)`)
	// leadingHost matches the host in a pattern such as example.com/login.
	leadingHost = regexp.MustCompile(`^[a-z\d*.-]+\.[a-z]{2,}(?::\d+)?/`)
)

func routeProblem(text string, list []string) string {
	method, route := policy.CutMethod(text)
	if method != "" && !slices.Contains(methods, method) {
		return "does not start with a standard method: write the path alone, and its methods under method"
	}
	route = strings.TrimSpace(route)
	plain := validParameter.ReplaceAllString(policy.RouteTemplate(route), "*")
	if !strings.Contains(plain, "/") { // the name of a route, such as users#show
		plain = strings.Replace(plain, "#", "_", 1)
	}
	isInvalid := func(segment string) bool { return !routeSegment.MatchString(segment) }
	switch {
	case strings.Contains(route, "://") && !strings.HasPrefix(route, "/"):
		return "never matches, because a route has no scheme or host: write " + strconv.Quote(policy.Path(route))
	case leadingHost.MatchString(route):
		host, path, _ := strings.Cut(route, "/")
		return fmt.Sprintf("never matches, because a route has no host: write host: %q and route: %q, "+
			"or start it with a slash", host, "/"+path)
	case strings.IndexAny(plain, "~=@") == 0, slices.ContainsFunc(strings.Split(plain, "/"), isInvalid):
		return routeAdvice(route)
	}
	if m := namedWildcard.FindStringSubmatch(route); m != nil {
		return fmt.Sprintf("matches only paths with the text %q: write * alone for any text, or **%[1]s if that is intended", m[1])
	}
	return dotStarProblem(text, list)
}

// query matches a route with a query or a fragment.
var query = regexp.MustCompile(`^/[^?#(\[:]*[?#][\w*=&-]+$`)

// routeAdvice says what to write for a route that is not in the grammar.
func routeAdvice(route string) string {
	if query.MatchString(route) {
		return "never matches, because a route has no query: write " + strconv.Quote(policy.Path(route))
	}
	if advice := listAdvice(route, ",;| ", func(path string) string {
		if !strings.HasPrefix(path, "/") || path == route {
			return "is no path"
		}
		return routeProblem(path, nil)
	}); advice != "" {
		return advice
	}
	return "is not a route: write a path with * for any text and {name} for one segment, and a list for " +
		"alternatives. Percent-encode special characters that the path itself has"
}

// dotStarProblem refuses ".*", unless it adds format suffixes to another route of the list.
func dotStarProblem(text string, list []string) string {
	before, after, found := strings.Cut(text, ".*")
	const ambiguous = "is not a regular expression, so its dot matches only a dot: write %q for any text, or %s"
	switch anyText := strings.ReplaceAll(text, ".*", "*"); {
	case !found, after == "" && strings.HasSuffix(before, "*"):
		return ""
	case after != "" || before == "" || strings.HasSuffix(before, "/"):
		return fmt.Sprintf(ambiguous, anyText, "%2E for a dot")
	case !slices.Contains(list, before):
		return fmt.Sprintf(ambiguous, anyText, fmt.Sprintf("[%q, %q] for format suffixes", before, text))
	}
	return ""
}

// hostName matches a name or an IPv4 address, with an optional port.
var hostName = regexp.MustCompile(`^[\pL\pM\pN\p{So}_*-]+(?:\.[\pL\pM\pN\p{So}_*-]+)*\.?(?::[\d*]+)?$`)

func hostProblem(text string) string {
	meant := policy.Corrected("host", text)
	_, err := netip.ParseAddr(strings.Trim(policy.Host(meant), "[]"))
	switch {
	case meant == "_":
		return "never matches: remove the condition to match every host"
	case hostName.MatchString(meant), err == nil && !strings.ContainsAny(meant, ", |/"):
		return ""
	case strings.HasPrefix(meant, ".") && !strings.HasPrefix(meant, ".*") && hostName.MatchString(meant[1:]):
		return fmt.Sprintf("never matches: write [%s, %q]", meant[1:], "*"+meant)
	}
	if host, path, found := strings.Cut(meant, "/"); found && hostName.MatchString(host) {
		return fmt.Sprintf("never matches, because a host has no path: write host: %q and route: %q", host, "/"+path)
	}
	if advice := listAdvice(text, ",;| ", hostProblem); advice != "" {
		return advice
	}
	return `is not a host: write a name such as a.example, with * for any text, and a list for alternatives`
}

// addressPattern matches a pattern such as 192.168.*.
var addressPattern = regexp.MustCompile(`^(?:[\d.]*\*[\d.*]*|[[:xdigit:]:]*\*[[:xdigit:]:*]*)$`)

func addressProblem(text string) string {
	_, notAddress := netip.ParseAddr(text)
	_, notWithPort := netip.ParseAddrPort(text)
	isPattern := addressPattern.MatchString(text) && !strings.HasPrefix(text, ".") && !strings.Contains(text, "..")
	// Proxies report a client without an address as "unknown" (RFC 7239).
	if notAddress == nil || notWithPort == nil || isNetwork(text) || isPattern || text == "unknown" {
		return ""
	}
	if advice := listAdvice(text, ",| ", func(value string) string {
		if strings.HasPrefix(value, "255.") { // a mask
			return "is no address"
		}
		return addressProblem(value)
	}); advice != "" {
		return advice
	}
	return "is neither an address nor a network: write 192.0.2.1, 10.0.0.0/8 or 2001:db8::/32, or a list of them"
}
