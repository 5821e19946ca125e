package web

import (
	"context"
	"net/http"
)

// Upgrade reports and finalizes the cluster version. Results are encoded with encoding/json. An error
// wraps ErrConflict or a sentinel of package policy. The methods are called concurrently.
type Upgrade interface {
	// Status describes the cluster version at all members.
	Status(ctx context.Context) (any, error)
	// Finalize raises it to the latest one.
	Finalize(ctx context.Context) (any, error)
}

func (s *server) upgrade(route func(method, path string, h http.HandlerFunc), u Upgrade) {
	route(http.MethodGet, "/v1/upgrade", func(w http.ResponseWriter, r *http.Request) {
		out, err := u.Status(r.Context())
		s.reply(w, r, out, err)
	})
	finalize := func(w http.ResponseWriter, r *http.Request, _ *struct{}) {
		out, err := u.Finalize(r.Context())
		s.reply(w, r, out, err)
	}
	route(http.MethodPost, "/v1/upgrade/finalize", jsonHandler(s, maxCheckBytes, fields[struct{}]{}, finalize))
}
