package web

import (
	"context"
	"net/http"
)

// doctor serves GET /v1/doctor. It reads nothing of the request: a caller can't choose what is probed.
func (s *server) doctor(examine func(ctx context.Context) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		out, err := examine(r.Context())
		s.reply(w, r, out, err)
	}
}
