package policy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// A Condition maps attribute names to tests, all of which must pass. The zero Condition matches
// every request. An empty attribute counts as absent.
//
// Clients choose how they spell a host or a path, so these are normalized. The attribute "host" is
// compared as Host returns it. The attribute "route" is compared both verbatim and as Route returns
// it, so a limit on /login also covers /Login/. Conditions that free a request from a limit compare
// only the verbatim route, because some servers treat the other spelling as a different route.
// These are Definition.Exempt, Policy.Not, and the When of a policy that replaces others.
//
// In a route, {name} matches one segment of the path, and so do :name and <name> (see RouteTemplate). If the
// request has passed a router, both its path and the router's pattern are compared.
//
// A condition that applies a limit is read generously, and one that frees a request is not. So a
// limit on the "method" GET also applies to HEAD. A limit also matches what a miswritten value must
// have meant, such as POST for "post" (see Corrected), and reads a route such as "POST /login" as a
// method and a route.
//
// Tiers are compared as by SameTier. An address matches the networks that contain it, in an exemption only if
// its attribute is declared as an address or has such a name (see IsAddressName).
type Condition map[string]Test

// A Test is a requirement on one attribute. The zero Test passes if the attribute is present.
type Test struct {
	// Absent requires the attribute to be absent. OneOf must then be empty.
	Absent bool
	// OneOf lists patterns, one of which the value must match. A "*" matches any text. For an
	// address attribute, the patterns are addresses or networks such as 10.0.0.0/8. For a secret,
	// each must contain a "*".
	OneOf []string
}

// MaxPatterns is the maximum number of patterns in a Test.
const MaxPatterns = 10_000

// problems describes everything that is wrong with c, given the declared attributes.
func (c Condition) problems(attrs map[string]Attribute) (problems []string) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		t := c[name]
		if text := nameProblem(name); text != "" {
			problems = append(problems, "attribute "+text)
			continue
		}
		switch {
		case t.Absent && len(t.OneOf) > 0:
			problems = append(problems, fmt.Sprintf("%s: cannot be both absent and one of %s: remove one of the two",
				name, listed(t.OneOf)))
		case len(t.OneOf) > MaxPatterns:
			problems = append(problems, fmt.Sprintf("%s: %d values, want at most %d", name, len(t.OneOf), MaxPatterns))
		}
		for _, text := range t.OneOf {
			if text == "" {
				problems = append(problems,
					fmt.Sprintf(`%s: "" never matches, because an empty attribute counts as absent: write absent`, name))
			} else if attrs[name].Hash && attrs[name].isAddress() {
				if n, err := parseNetwork(text); err != nil || n.IsSingleIP() {
					problems = append(problems, fmt.Sprintf("%s: its values are secrets and must not appear here: "+
						"match on present, or on a network, such as 10.0.0.0/8", name))
					break
				}
			} else if attrs[name].Hash && !strings.Contains(text, "*") && !(IsAddressName(name) && isWideNetwork(text)) {
				problems = append(problems, fmt.Sprintf("%s: its values are secrets and must not appear here: "+
					"match on present, or on a prefix that reveals nothing, such as sk-test-*", name))
				break
			} else if _, err := parseNetwork(text); attrs[name].isAddress() && err != nil {
				problems = append(problems, fmt.Sprintf("%s: %s is neither an address nor a network: "+
					"want 192.0.2.1, 10.0.0.0/8 or 2001:db8::/32", name, quoted(text)))
			}
		}
	}
	return problems
}

// parseNetwork parses an address or a network in CIDR notation.
func parseNetwork(text string) (netip.Prefix, error) {
	if !strings.Contains(text, "/") {
		if a, err := netip.ParseAddr(text); err == nil {
			a = a.Unmap().WithZone("")
			return netip.PrefixFrom(a, a.BitLen()), nil
		}
	}
	p, err := netip.ParsePrefix(text)
	if err != nil {
		return p, err
	}
	if a := p.Addr(); a.Is4In6() && p.Bits() >= 96 {
		p = netip.PrefixFrom(a.Unmap(), p.Bits()-96)
	}
	return p.Masked(), nil
}

// isWideNetwork reports whether text is a network of several addresses.
func isWideNetwork(text string) bool {
	n, err := parseNetwork(text)
	return err == nil && !n.IsSingleIP()
}

// condition is a compiled Condition.
type condition []test

// test is a compiled Test.
type test struct {
	attribute  string
	absent     bool
	exempting  bool
	address    bool
	secret     bool // the attribute's values must not be shown
	patternSet      // the patterns as written; empty if any value passes
	networks   []netip.Prefix
	normalizer normalizer
	normalized patternSet // the patterns in normalized form
	// withMethods has the routes that are written with a method. The test also passes if one of these holds.
	withMethods []condition
}

// compile prepares c for matching. exempting is set if a match frees the request from a limit.
func (c Condition) compile(attrs map[string]Attribute, exempting bool) condition {
	var all condition
	for _, name := range slices.Sorted(maps.Keys(c)) {
		t := test{
			attribute: name, exempting: exempting, absent: c[name].Absent, address: attrs[name].isAddress(), secret: attrs[name].Hash,
			normalizer: normalizerFor(name, attrs[name], exempting),
		}
		// hasNetworks is set if a value such as 10.0.0.0/8 stands for a network. That holds for an
		// attribute that is an address by its declaration or its name. A limit assumes it for other
		// attributes too, but an exemption must not be widened by a guess. Envoy's
		// masked_remote_address is a network itself, and is compared as text.
		hasNetworks := t.address || IsAddressName(name) || !exempting && !strings.HasPrefix(name, "masked_")
		for _, text := range c[name].OneOf {
			if t.address || hasNetworks && strings.Contains(text, "/") {
				if n, err := parseNetwork(text); err == nil {
					t.networks = append(t.networks, n)
				}
			}
			switch {
			case t.address:
			// Only the values of a limit that are no secrets also match their corrections (see
			// Condition).
			case exempting || t.secret:
				t.addValue(text)
			default:
				for _, meant := range withCorrection(name, text) {
					t.addValue(meant)
				}
			}
		}
		if t.normalizer == asRoute {
			t.withMethods = routesWithMethods(c[name].OneOf, attrs)
		}
		all = append(all, t)
	}
	return all
}

// addValue adds a value or a pattern, with its normalized forms.
func (t *test) addValue(text string) {
	t.add(text)
	if model := t.normalizer.untagged(text); model != "" {
		t.normalized.add(model)
	}
	if alike := t.normalizer.pattern(text); alike != "" {
		t.normalized.add(alike)
	}
	if t.attribute == routeAttribute {
		t.addTemplate(text)
		t.normalized.addTemplate(t.normalizer.pattern(text))
	}
}

// holds reports whether req passes all tests. p supplies the attributes of an explicit key, and may
// be nil.
func (c condition) holds(p *Policy, req *Request) bool {
	for i := range c {
		if !c[i].holdsFor(req, p.value(req, c[i].attribute)) {
			return false
		}
	}
	return true
}

// isByRoute reports whether c tests nothing but the route and the method.
func (c condition) isByRoute() bool {
	for i := range c {
		if c[i].attribute != routeAttribute && c[i].attribute != methodAttribute {
			return false
		}
	}
	return true
}

// holdsFor reports whether req, in which the attribute has the given value, passes the test.
func (t *test) holdsFor(req *Request, value string) bool {
	if t.attribute == routeAttribute {
		if t.withMethods != nil && firstMatch(t.withMethods, nil, req) >= 0 {
			return true
		}
		if r, ok := routingOf(req, value); ok {
			return t.holdsRoute(&r)
		}
	}
	return t.holds(value)
}

// holds reports whether a value of the attribute passes the test. "" means that it is absent.
func (t *test) holds(value string) bool {
	switch {
	case value == "":
		return t.absent
	case t.absent:
		return false
	case value == AddressInDoubt: // a limit matches, so that CheckAddress fails
		return !t.exempting
	case len(t.networks) > 0 && t.isInNetworks(value):
		return true
	case t.address:
		// An address has only networks as patterns. Without any, it just has to be present.
		return len(t.networks) == 0
	// The zero Test: the attribute only has to be present.
	case t.values == nil && t.patterns == nil:
		return true
	}
	return t.matchesForms(value, (*patternSet).match)
}

func (t *test) isInNetworks(value string) bool {
	client, ok := parseClientAddress(value)
	return ok && slices.ContainsFunc(t.networks, func(n netip.Prefix) bool {
		return n.Bits() <= client.Bits() && n.Contains(client.Addr())
	})
}

// matchesForms reports whether value matches, verbatim or normalized.
func (t *test) matchesForms(value string, match func(*patternSet, string) bool) bool {
	if match(&t.patternSet, value) {
		return true
	}
	if t.normalizer == verbatim {
		return false
	}
	if t.normalizer == asTier && t.patterns == nil { // this does not allocate
		var buf [64]byte
		return t.normalized.values[string(foldTier.append(buf[:0], value))]
	}
	whole, trimmed := t.normalizer.forms(value)
	return match(&t.normalized, whole) || (trimmed != whole && match(&t.normalized, trimmed))
}

// whyNot describes the first test that req fails, or returns "".
func (c condition) whyNot(p *Policy, req *Request) string {
	for i := range c {
		t := &c[i]
		value := p.value(req, t.attribute)
		if t.holdsFor(req, value) {
			continue
		}
		switch {
		case t.absent:
			return t.attribute + " is present"
		case value == "":
			return t.attribute + " is absent"
		case t.secret, IsCredentialName(t.attribute), req.IsCredential(value):
			return t.attribute + " has a different secret value"
		}
		return fmt.Sprintf("%s is %s", t.attribute, quoted(value))
	}
	return ""
}

// Any matches a request if at least one of its conditions does. The zero Any never matches.
type Any []Condition

// compile prepares the conditions for matching. They are all exempting.
func (a Any) compile(attrs map[string]Attribute) (all []condition) {
	for _, c := range a {
		all = append(all, c.compile(attrs, true))
	}
	return all
}

// firstMatch returns the index of the first condition that matches req, or -1.
func firstMatch(all []condition, p *Policy, req *Request) int {
	for i, c := range all {
		if c.holds(p, req) {
			return i
		}
	}
	return -1
}

func (c Condition) equal(d Condition) bool {
	return maps.EqualFunc(c, d, func(a, b Test) bool { return a.Absent == b.Absent && slices.Equal(a.OneOf, b.OneOf) })
}

// Matches reports whether text matches pattern, in which "*" matches any text, as in a Condition.
func Matches(pattern, text string) bool { return matches(pattern, text) }
