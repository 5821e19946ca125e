package policy

import (
	"net/url"
	"regexp"
	"strings"
)

// The attribute "route" is a router's pattern if one is known, and otherwise the cleaned path. Keys use
// only that. Conditions and weights also use these two, which package transport/internal/route sets.
const (
	// sentPathAttribute is the path as the client has spelled it.
	sentPathAttribute = "route_path"
	// localRouteAttribute is the route without the prefix that a mount has stripped.
	localRouteAttribute = "route_local"
)

// A routing is all that a request says about its route.
type routing struct {
	patterns [2]string // of routers; either may be ""
	path     string    // cleaned
	spelling string    // what the client has sent, if a router may take that for another path; else path
}

// routingOf returns the routing of req, or false if route is all that is known.
func routingOf(req *Request, route string) (r routing, ok bool) {
	sent := req.Attributes[sentPathAttribute]
	if sent == "" || route == "" {
		return r, false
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
	return r, true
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
	switch {
	case r.spelling == r.path:
		return t.holds(r.path)
	case exempting:
		return t.holds(r.path) && t.holds(r.spelling)
	}
	return t.holds(r.path) || t.holds(r.spelling)
}

// parameter matches {name}, and the forms {name...} and {$} of net/http.
var parameter = regexp.MustCompile(`\{(?:[\w-]+(?:\.\.\.)?|\$)\}`)

// withWildcards returns a pattern that matches all that route does, and has "*" for its parameters.
func withWildcards(route string) string { return parameter.ReplaceAllLiteralString(route, "*") }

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
	return max(w.at(min(best, w.rank(r.path))), w.at(min(best, w.rank(r.spelling))))
}
