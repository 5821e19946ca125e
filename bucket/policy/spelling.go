package policy

import (
	"net/netip"
	"strings"

	"golang.org/x/net/idna"
)

// Attributes whose values can be spelled in several ways for the same thing. Clients choose the spelling, so conditions compare the thing.
const (
	hostAttribute   = "host"
	routeAttribute  = "route"
	methodAttribute = "method"
)

// Host returns a host in one spelling: in lower case, without a port and without dots at its end, an international name in ASCII as browsers send it,
// and an IPv6 address in its shortest form, in brackets. Conditions on the attribute "host" compare hosts in this spelling.
func Host(text string) string {
	host := text
	if !isASCII(host) {
		if name, err := international.ToASCII(host); err == nil {
			host = name
		}
	}
	host = strings.TrimRight(strings.ToLower(host), ".")
	if colon := strings.LastIndexByte(host, ':'); colon > strings.LastIndexByte(host, ']') {
		if rest := host[:colon]; !strings.Contains(rest, ":") || strings.HasSuffix(rest, "]") { // else an address without brackets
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

// international maps names as browsers do (UTS #46, not transitional), and has nothing against a "*" or "_" in them.
var international = idna.New(idna.MapForLookup(), idna.Transitional(false), idna.StrictDomainName(false))

func isASCII(text string) bool {
	for i := range len(text) {
		if text[i] >= 0x80 {
			return false
		}
	}
	return true
}

// Route returns a path in one spelling for all that common servers take for the same: in lower case, without path parameters (";a=b"), and without a
// slash at its end. What does not begin with a slash stays as it is. Policies compare the attribute "route" in this spelling too: see Condition.
//
// Express and ASP.NET ignore the case, Express and Rails a slash at the end, and servlet containers path parameters.
func Route(path string) string {
	_, trimmed := routeForms(path)
	return trimmed
}

// routeForms returns what Route does, and the same with the slash at the end, if there is one: "/a/*" is for "/A/", but not for "/a".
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

// withoutParameters removes from each segment of a path what begins with a semicolon, and segments that are nothing else.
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

// spelling says how the values of an attribute are compared.
type spelling int

const (
	verbatim spelling = iota // byte for byte
	asHost
	asRoute
	asMethod // HEAD is also GET, because servers run the same handler for both
)

// spellingOf returns the spelling of an attribute of this kind. Routes and methods are compared
// verbatim where a condition frees requests of a limit.
func spellingOf(name string, kind Attribute, frees bool) spelling {
	switch {
	case kind.isAddress() || kind.Hash:
	case name == hostAttribute:
		return asHost
	case name == routeAttribute && !frees:
		return asRoute
	case name == methodAttribute && !frees:
		return asMethod
	}
	return verbatim
}

// pattern returns a text of a condition as it is compared with what forms returns. It is "" if the text stands for its own spelling alone.
func (s spelling) pattern(text string) string {
	switch {
	case s == asHost:
		return Host(text)
	case s == asMethod:
		return text
	case s != asRoute || strings.Contains(text, ";") || !strings.HasPrefix(text, "/") && !strings.HasPrefix(text, "*"):
		return ""
	case strings.HasSuffix(text, "*/"): // without the slash it would be for all that is below, too
		return strings.ToLower(text)
	case strings.HasPrefix(text, "*"):
		return strings.ToLower(strings.TrimRight(text, "/"))
	}
	return Route(text)
}

// spellings returns a text of a condition, and what pattern returns if that is another one.
func (s spelling) spellings(text string) []string {
	if alike := s.pattern(text); alike != "" && alike != text {
		return []string{text, alike}
	}
	return []string{text}
}

// forms returns the spellings in which a value is compared, both the same if there is one.
func (s spelling) forms(value string) (whole, trimmed string) {
	switch s {
	case asHost:
		host := Host(value)
		return host, host
	case asRoute:
		return routeForms(value)
	case asMethod:
		if value == "HEAD" {
			return "GET", "GET"
		}
	}
	return value, value
}
