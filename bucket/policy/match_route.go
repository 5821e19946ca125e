package policy

import (
	"net/netip"
	"strings"

	"golang.org/x/net/idna"
)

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
)

// normalizerFor returns an attribute's normalizer. Routes and methods are compared verbatim in
// exempting conditions.
func normalizerFor(name string, kind Attribute, exempting bool) normalizer {
	switch {
	case kind.isAddress() || kind.Hash:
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
	case s != asRoute || strings.Contains(text, ";") || !strings.HasPrefix(text, "/") && !strings.HasPrefix(text, "*"):
		return ""
	case strings.HasSuffix(text, "*/"): // without the slash it would also match everything below
		return strings.ToLower(text)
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
	case asMethod:
		if value == "HEAD" {
			return "GET", "GET"
		}
	}
	return value, value
}
