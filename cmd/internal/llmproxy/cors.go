package llmproxy

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/drossel-dev/drossel/transport/llm"
)

// Origins are the web origins that may call the proxy, spelled as browsers send them, or "*". If there
// are none, the proxy sends no CORS headers.
type Origins []string

// ParseOrigins validates and normalizes origins.
func ParseOrigins(items []string) (all Origins, err error) {
	defaultPorts := map[string]string{"http": ":80", "https": ":443"}
	isForbidden := func(r rune) bool { return r == '*' || r > unicode.MaxASCII }
	for _, item := range items {
		origin := strings.ToLower(strings.TrimSuffix(strings.TrimSpace(item), "/"))
		if origin == "*" {
			all = append(all, origin)
			continue
		}
		u, err := url.Parse(origin)
		if err != nil || u.Hostname() == "" || origin != u.Scheme+"://"+u.Host || strings.ContainsFunc(origin, isForbidden) {
			return nil, fmt.Errorf("got %q, want * or SCHEME://HOST[:PORT] in ASCII, without path and wildcards, "+
				"such as https://app.example.com", item)
		}
		all = append(all, strings.TrimSuffix(origin, defaultPorts[u.Scheme]))
	}
	return all, nil
}

// handle adds the CORS headers to a response. It answers a preflight request, which has no API key, and
// reports whether r was one. Cookies are never allowed, so a page cannot use its visitor's session at a
// gateway in front of the proxy.
func (o Origins) handle(w http.ResponseWriter, r *http.Request) (answered bool) {
	if len(o) == 0 {
		return false
	}
	h, origin := w.Header(), r.Header.Get("Origin")
	h.Add("Vary", "Origin")
	allowed := origin != "" && (slices.Contains(o, origin) || slices.Contains(o, "*"))
	if allowed {
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Expose-Headers", "*") // SDKs read Retry-After and X-Should-Retry
	}
	method := r.Header.Get("Access-Control-Request-Method")
	if r.Method != http.MethodOptions || method == "" {
		return false
	}
	if !allowed {
		llm.WriteError(w, r.URL.Path, http.StatusForbidden, "This proxy does not allow the origin. Its operator can add it.")
		return true
	}
	// The request itself is checked and filtered like any other.
	h.Set("Access-Control-Allow-Methods", method)
	h["Access-Control-Allow-Headers"] = r.Header.Values("Access-Control-Request-Headers")
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true
}
