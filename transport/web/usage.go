package web

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// usage serves GET /v1/usage.
func (s *server) usage(of func(ctx context.Context, req policy.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		req, ok := usageQuery(r.URL.RawQuery)
		if !ok {
			s.fail(w, r, fmt.Errorf("%w: want ?policy=NAME&key=KEY, with a key for each part of the key, and attr=NAME=VALUE for attributes", policy.ErrInvalid))
			return
		}
		out, err := of(r.Context(), req)
		s.reply(w, r, out, err)
	}
}

func usageQuery(text string) (req policy.Request, ok bool) {
	query, err := url.ParseQuery(text)
	req = policy.Request{Policy: query.Get("policy"), Parts: query["key"], Attributes: make(map[string]string)}
	ok = err == nil && req.Policy != ""
	for name := range query {
		ok = ok && (name == "policy" || name == "key" || name == "attr")
	}
	for _, a := range query["attr"] {
		name, value, found := strings.Cut(a, "=")
		req.Attributes[name], ok = value, ok && found
	}
	return req, ok
}
