package policy

import (
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"strings"

	"golang.org/x/net/idna"
)

// The attribute "route" is a router's pattern if one is known, and otherwise the cleaned path. Keys use
// only that. Conditions and weights also use these two, which package transport/internal/route sets.
const (
	// sentPathAttribute is the path as the client has spelled it.
	sentPathAttribute = "route_path"
	// localRouteAttribute is the route without the prefix that a mount has stripped.
	localRouteAttribute = "route_local"
)

// upstreamAttribute is set by the LLM proxy. There the route is the path at the provider, and the path that
// was sent starts with the upstream's name.
const upstreamAttribute = "upstream"

// A routing is all that a request says about its route.
type routing struct {
	patterns [2]string // of routers; either may be ""
	path     string    // cleaned
	spelling string    // what the client has sent, if a router may take that for another path; else path
	// decoded is the path with its encoded slashes decoded, before and after its dot segments are resolved. Many
	// gateways and frameworks route by one of these. Both are "" if it has no such slash.
	decoded [2]string
	// upstream has the path at the provider, and the path without the upstream's name. Both are "" except at
	// the LLM proxy. Unlike the others, they are not readings of which a server may choose one.
	upstream [2]string
}

// routingOf returns the routing of req, or false if route is all that is known.
func routingOf(req *Request, route string) (r routing, ok bool) {
	sent := req.Attributes[sentPathAttribute]
	switch {
	case route == "", sent == "" && !hasEncodedSlash(route):
		return r, false
	case sent == "":
		return routing{path: route, spelling: route, decoded: decodedPaths(route)}, true
	case hasEncodedSlash(sent):
		r.decoded = decodedPaths(sent)
	}
	r.path = Path(sent)
	r.spelling = sent
	if sent != r.path && sent == (&url.URL{Path: r.path}).EscapedPath() {
		r.spelling = r.path
	}
	if route != r.path {
		r.patterns[0] = route
	}
	r.patterns[1] = req.Attributes[localRouteAttribute]
	if name := req.Attributes[upstreamAttribute]; name != "" && sent == r.path {
		if rest, ok := strings.CutPrefix(sent[1:], name); ok && strings.HasPrefix(rest, "/") {
			r.upstream = [...]string{route, rest}
			if hasEncodedSlash(route) { // in the name of a model
				r.decoded = decodedPaths(route)
			}
		}
	}
	return r, true
}

func hasEncodedSlash(path string) bool {
	return strings.IndexByte(path, '%') >= 0 && (strings.Contains(path, "%2F") || strings.Contains(path, "%2f"))
}

// slashDecoder also escapes what Path would take for the end of a path that it has already decoded.
var slashDecoder = strings.NewReplacer("%2F", "/", "%2f", "/", "?", "%3F", "#", "%23")

// decodedPath returns the clean path in which encoded slashes separate segments.
func decodedPath(path string) string { return Path(slashDecoder.Replace(path)) }

// decodedPaths returns routing.decoded.
func decodedPaths(path string) [2]string {
	unresolved, err := url.PathUnescape(path)
	if err != nil {
		unresolved = slashDecoder.Replace(path)
	}
	return [...]string{unresolved, decodedPath(path)}
}

// holdsRoute is holds for a routing. A limit applies if any reading of the path matches, and an exemption
// only if all do.
func (t *test) holdsRoute(r *routing) bool {
	exempting := t.normalizer == verbatim
	for _, pattern := range r.patterns {
		if pattern == "" || (exempting && pattern == "/") { // exempting the home page must not exempt the site
			continue
		}
		// {name} must not match a wildcard of the router, which stands for any number of segments.
		if t.matchesForms(pattern, (*patternSet).matchText) {
			return true
		}
	}
	for _, path := range r.upstream {
		if path != "" && t.holds(path) {
			return true
		}
	}
	for i, path := range [...]string{r.path, r.spelling, r.decoded[0], r.decoded[1]} {
		if isNew := i == 0 || path != "" && path != r.path; isNew && t.holds(path) != exempting {
			return !exempting
		}
	}
	return exempting
}

// parameter matches {name}, and the forms {name...} and {$} of net/http.
var parameter = regexp.MustCompile(`\{(?:[\w-]+(?:\.\.\.)?|\$)\}`)

// routerParameter matches a segment such as the :id of Express, or the <id> and <int:id> of Flask.
var routerParameter = regexp.MustCompile(`^(?::([A-Za-z_]\w*)|<(?:(\w+):)?(\w+)>)$`)

// RouteTemplate returns a route of a condition with {name} for each segment :name, <name> or
// <type:name>, and with {name...} for <path:name>.
func RouteTemplate(route string) string {
	if !strings.ContainsAny(route, ":<") {
		return route
	}
	segments := strings.Split(route, "/")
	for i, segment := range segments {
		if m := routerParameter.FindStringSubmatch(segment); m != nil && m[2] == "path" {
			segments[i] = "{" + m[3] + "...}"
		} else if m != nil {
			segments[i] = "{" + m[1] + m[3] + "}"
		}
	}
	return strings.Join(segments, "/")
}

// withWildcards returns a pattern that matches all that route does, and has "*" for its parameters.
func withWildcards(route string) string {
	return parameter.ReplaceAllLiteralString(RouteTemplate(route), "*")
}

// A templateIndex finds the routes with parameters that a path matches. The zero value is empty.
type templateIndex struct {
	candidates patternIndex // its IDs are positions in templates
	templates  []template
}

type template struct {
	paths *regexp.Regexp
	id    int
}

// add adds a route under an ID, if it has parameters.
func (x *templateIndex) add(route string, id int) {
	route = RouteTemplate(route)
	parameters := parameter.FindAllString(route, -1)
	if parameters == nil {
		return
	}
	var expr strings.Builder
	for i, literal := range parameter.Split(route, -1) {
		expr.WriteString(strings.ReplaceAll(regexp.QuoteMeta(literal), `\*`, ".*"))
		switch {
		case i == len(parameters) || parameters[i] == "{$}":
		case strings.HasSuffix(parameters[i], "...}"):
			expr.WriteString(".*")
		default:
			expr.WriteString("[^/]+")
		}
	}
	paths, err := regexp.Compile("(?s)^" + expr.String() + "$")
	if err != nil { // it is not UTF-8, and matches only as text
		return
	}
	x.candidates.add(withWildcards(route), int32(len(x.templates)))
	x.templates = append(x.templates, template{paths, id})
}

// lowest returns the lowest ID below limit whose route matches path, or else limit.
func (x *templateIndex) lowest(path string, limit int) int {
	if x.templates == nil {
		return limit
	}
	x.candidates.search(path, func(positions []int32) {
		for _, i := range positions {
			if t := &x.templates[i]; t.id < limit && t.paths.MatchString(path) {
				limit = t.id
			}
		}
	})
	return limit
}

// weightOf returns the weight of a request. No spelling of its path makes it cheaper.
func (w *weigher) weightOf(p *Policy, req *Request) int64 {
	value := p.value(req, w.by)
	if w.normalizer != asRoute {
		return w.weight(value)
	}
	r, ok := routingOf(req, value)
	if !ok {
		return w.weight(value)
	}
	best := len(w.weights)
	for _, pattern := range r.patterns {
		if pattern != "" {
			best = min(best, w.rankText(pattern))
		}
	}
	for _, path := range r.upstream {
		if path != "" {
			best = min(best, w.rank(path))
		}
	}
	weight := w.at(min(best, w.rank(r.path)))
	for _, path := range [...]string{r.spelling, r.decoded[0], r.decoded[1]} {
		if path != "" && path != r.path {
			weight = max(weight, w.at(min(best, w.rank(path))))
		}
	}
	return weight
}

// Path returns the normalized path of an absolute URL or a request target. It decodes escapes,
// removes dot segments (RFC 3986, sections 6.2.2 and 5.2.4) and collapses repeated slashes.
// Otherwise a client could bypass a limit on /pages/* by requesting /%70ages/1. %2F stays
// encoded, because only some services take it for a separator. So does %25, which keeps the two distinct.
//
// Path parameters are kept, because not every service treats /a;b as /a. They are dropped from
// empty and dot segments, because servlet containers resolve /x/..;/a to /a. Other equivalences
// that only some services have, such as /A and /a/, are left to Route.
func Path(uri string) string {
	if isClean(uri) {
		return uri
	}
	return cleanPath(uri)
}

// isClean reports whether cleanPath would certainly leave uri unchanged.
func isClean(uri string) bool {
	for i := range len(uri) {
		switch uri[i] {
		case '%', ';', '?', '#':
			return false
		case '/', '.':
			if i > 0 && uri[i-1] == '/' {
				return false
			}
		}
	}
	return true
}

func cleanPath(uri string) string {
	if scheme, rest, found := strings.Cut(uri, "://"); found && !strings.ContainsAny(scheme, "/?#") {
		uri = "/"
		if begin := strings.IndexAny(rest, "/?#"); begin >= 0 && rest[begin] == '/' {
			uri = rest[begin:]
		}
	}
	if end := strings.IndexAny(uri, "?#"); end >= 0 {
		uri = uri[:end]
	}
	if !strings.HasPrefix(uri, "/") {
		return uri // the * of OPTIONS, or the host and port of CONNECT
	}
	segments := strings.Split(uri, "/")
	for i, s := range segments {
		if name, _, has := strings.Cut(s, ";"); has {
			if text, err := url.PathUnescape(name); err == nil && (text == "" || text == "." || text == "..") {
				s = name
			}
		}
		// An invalid escape is kept. No valid path normalizes to the same text.
		if text, err := url.PathUnescape(s); err == nil {
			segments[i] = segmentEscaper.Replace(text)
		}
	}
	clean := path.Clean(strings.Join(segments, "/"))
	if last := segments[len(segments)-1]; clean != "/" && (last == "" || last == "." || last == "..") {
		clean += "/" // RFC 3986 keeps the trailing slash, unlike path.Clean
	}
	return clean
}

var segmentEscaper = strings.NewReplacer("%", "%25", "/", "%2F")

// Clients can spell the values of these attributes in several equivalent ways, so conditions
// normalize them.
const (
	hostAttribute   = "host"
	routeAttribute  = "route"
	methodAttribute = "method"
)

// Host normalizes a host. The result is in lower case, without a port or trailing dots. An
// internationalized name is converted to ASCII as in browsers, and an IPv6 address to its shortest
// form, in brackets. Conditions on the attribute "host" compare this form.
func Host(text string) string {
	if isPlainHost(text) {
		return text
	}
	host := text
	if !isASCII(host) {
		if name, err := international.ToASCII(host); err == nil {
			host = name
		}
	}
	host = strings.TrimRight(strings.ToLower(host), ".")
	if colon := strings.LastIndexByte(host, ':'); colon > strings.LastIndexByte(host, ']') {
		// Strip the port, unless the colon is part of an IPv6 address without brackets.
		if rest := host[:colon]; !strings.Contains(rest, ":") || strings.HasSuffix(rest, "]") {
			host = strings.TrimRight(rest, ".")
		}
	}
	if strings.Contains(host, ":") {
		if a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")); err == nil {
			return "[" + a.WithZone("").String() + "]"
		}
	}
	return host
}

// isPlainHost reports whether Host would certainly leave text unchanged.
func isPlainHost(text string) bool {
	for i := range len(text) {
		if c := text[i]; (c > '9' && c < 'a') || c > 'z' {
			return false
		}
	}
	return !strings.HasSuffix(text, ".")
}

// international maps names as browsers do (UTS #46, non-transitional), but allows "*" and "_".
var international = idna.New(idna.MapForLookup(), idna.Transitional(false), idna.StrictDomainName(false))

func isASCII(text string) bool {
	for i := range len(text) {
		if text[i] >= 0x80 {
			return false
		}
	}
	return true
}

// Route normalizes a path, so that paths which common servers treat as equal compare equal. The
// result is in lower case, without path parameters (";a=b") or a trailing slash. Text that does not
// start with a slash is returned unchanged. Conditions on the attribute "route" also compare this
// form: see Condition.
//
// Express and ASP.NET ignore case, Express and Rails ignore a trailing slash, and servlet
// containers ignore path parameters.
func Route(path string) string {
	_, trimmed := routeForms(path)
	return trimmed
}

// routeForms returns the normalized path with and without its trailing slash. Both are needed,
// because "/a/*" matches "/A/" but not "/a".
func routeForms(path string) (whole, trimmed string) {
	if !strings.HasPrefix(path, "/") {
		return path, path
	}
	whole = strings.ToLower(withoutParameters(path))
	if trimmed = strings.TrimRight(whole, "/"); trimmed == "" {
		trimmed = "/"
	}
	return whole, trimmed
}

// withoutParameters removes path parameters from each segment, and drops segments that are then
// empty.
func withoutParameters(path string) string {
	if !strings.Contains(path, ";") {
		return path
	}
	var b strings.Builder
	for segment := range strings.SplitSeq(path[1:], "/") {
		if name, _, _ := strings.Cut(segment, ";"); name != "" {
			b.WriteString("/" + name)
		}
	}
	if b.Len() == 0 || strings.HasSuffix(path, "/") {
		b.WriteByte('/')
	}
	return b.String()
}

// A normalizer selects how an attribute's values are compared.
type normalizer int

const (
	verbatim normalizer = iota // byte for byte
	asHost
	asRoute
	asMethod // HEAD is also GET, because servers run the same handler for both
	asModel
	asTier
	asAddress // an address by its name, whose values may also be text
)

// normalizerFor returns an attribute's normalizer. Routes and methods are compared verbatim in
// exempting conditions.
func normalizerFor(name string, kind Attribute, exempting bool) normalizer {
	switch {
	case kind.isAddress() || kind.Hash:
	case IsAddressName(name):
		return asAddress
	case name == TierAttribute:
		return asTier
	case name == modelAttribute:
		return asModel
	case name == hostAttribute:
		return asHost
	case name == routeAttribute && !exempting:
		return asRoute
	case name == methodAttribute && !exempting:
		return asMethod
	}
	return verbatim
}

// pattern normalizes a condition's pattern for comparison with the results of forms. It returns ""
// if the pattern must only match verbatim.
func (s normalizer) pattern(text string) string {
	switch {
	case s == asHost:
		return Host(text)
	case s == asModel:
		return modelPattern(text)
	case s == asMethod:
		return text
	case s == asTier:
		return foldedTier(text)
	case s == asAddress:
		return canonicalAddress(text)
	case s != asRoute || strings.Contains(text, ";") || !strings.HasPrefix(text, "/") && !strings.HasPrefix(text, "*"):
		return ""
	case strings.HasPrefix(text, "*"):
		return strings.ToLower(strings.TrimRight(text, "/"))
	}
	return Route(text)
}

// spellings returns a pattern, and also its normalized forms if they differ.
func (s normalizer) spellings(text string) []string {
	all := []string{text}
	for _, alike := range [...]string{s.pattern(text), s.untagged(text)} {
		if alike != "" && alike != text {
			all = append(all, alike)
		}
	}
	return all
}

// forms returns a value's normalized forms. They differ only for a route with a trailing slash,
// and for a model with an optional part.
func (s normalizer) forms(value string) (whole, trimmed string) {
	switch s {
	case asHost:
		host := Host(value)
		return host, host
	case asRoute:
		return routeForms(value)
	case asModel:
		whole = strings.ToLower(value)
		return whole, ModelName(whole)
	case asTier:
		value = foldedTier(value)
	case asAddress:
		value = canonicalAddress(value)
	case asMethod:
		if value == "HEAD" {
			return "GET", "GET"
		}
	}
	return value, value
}
