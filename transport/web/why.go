package web

import (
	"cmp"
	"context"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/access"
)

// why serves GET /v1/why. The token of a tenant goes before what the query says.
func (s *server) why(of func(ctx context.Context, id policy.DenialID, tenant string) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var id policy.DenialID
		query := r.URL.Query()
		if err := id.UnmarshalText([]byte(cmp.Or(query.Get("id"), "missing"))); err != nil {
			s.fail(w, r, err)
			return
		}
		if query.Has("tenant") && query.Get("tenant") == "" { // it would be shown everything
			refuse(w, http.StatusBadRequest, "invalid_argument", "tenant is empty: name one, or leave it out")
			return
		}
		out, err := of(r.Context(), id, cmp.Or(access.TenantOf(r.Context()), query.Get("tenant")))
		s.reply(w, r, out, err)
	}
}
