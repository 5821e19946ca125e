package web

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/route"
)

// The forms of /v1/auth for gateways that append their client's path and query to a fixed prefix, as
// Gateway API's ExternalAuth filter does. They have more segments than /v1/auth/POLICY, and so hide no
// policy.
const (
	authMatchingPath = "/v1/auth/matching/" // followed by the client's path
	authNamedPath    = "/v1/auth/named/"    // followed by a policy and the client's path
)

// An authCall is what the URL of a gateway's call asks for.
type authCall struct {
	policy   string // empty if all matching policies apply
	deny403  bool
	noWait   bool
	identity bool
	// path is the client's path, if the gateway has appended it. The call then also has the client's
	// method and host.
	path string
}

// parseAuthQuery parses a call of /v1/auth or /v1/auth/POLICY. Some gateways pass on the client's
// query, so only deny=403, wait=0 and identity=1 are honored: a client gains nothing from any of them.
func parseAuthQuery(r *http.Request) authCall {
	var query url.Values
	if r.URL.RawQuery != "" {
		query = r.URL.Query()
	}
	return authCall{
		policy:   r.PathValue("policy"),
		deny403:  query.Get("deny") == "403",
		noWait:   query.Get("wait") == "0",
		identity: query.Get("identity") == "1",
	}
}

// parseAuthPath parses a call with an appended path, and reports whether u is one. The query is the
// client's, so the options are fixed.
func parseAuthPath(u *url.URL) (authCall, bool) {
	if !strings.HasPrefix(u.Path, authMatchingPath) && !strings.HasPrefix(u.Path, authNamedPath) {
		return authCall{}, false
	}
	// EscapedPath alone would decode a slash in the policy's name if the client's path has a character
	// such as "|".
	sent := cmp.Or(u.RawPath, u.EscapedPath())
	call := authCall{noWait: true, identity: true}
	if strings.HasPrefix(sent, authMatchingPath) {
		call.path = sent[len(authMatchingPath)-1:]
		return call, true
	}
	rest, isNamed := strings.CutPrefix(sent, authNamedPath)
	escaped, _, hasPath := strings.Cut(rest, "/")
	name, err := url.PathUnescape(escaped)
	if !isNamed || !hasPath || err != nil || name == "" {
		return authCall{}, false
	}
	call.policy = name
	call.path = rest[len(escaped):]
	return call, true
}

// setFromRequest takes method, host and route from r and its appended path, unless they are disabled.
// Such a gateway does not set the headers for them, so these could only come from its client.
func (a *attributeReader) setFromRequest(attrs map[string]string, r *http.Request, path string) {
	maps.DeleteFunc(attrs, func(name, _ string) bool { return name == "host" || route.IsAttribute(name) })
	if a.headerNames["method"] != "" {
		attrs["method"] = r.Method
	}
	if a.headerNames["host"] != "" && r.Host != "" {
		attrs["host"] = headers.Host(r.Host)
	}
	if a.headerNames[route.Route] != "" {
		route.Set(attrs, path, "")
	}
}
