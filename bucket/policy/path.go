package policy

import (
	"net/url"
	"path"
	"strings"
)

// Path returns the normalized path of an absolute URL or a request target. It decodes escapes,
// removes dot segments (RFC 3986, sections 6.2.2 and 5.2.4) and collapses repeated slashes.
// Otherwise a client could bypass a limit on /pages/* by requesting /%70ages/1. %2F is not a
// separator and stays encoded, as does %25, which keeps the two distinct.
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
