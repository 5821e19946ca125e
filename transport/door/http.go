package door

import (
	"encoding/json"
	"errors"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Handler returns a handler that runs hook before next. It returns next itself if hook is nil. A
// rejected caller gets 401 or 403, 503 if the hook cannot decide yet, or 500 if the hook fails. The
// body is {"error": {"code": ..., "message": ...}}.
func Handler(hook Authenticate, next http.Handler) http.Handler {
	if hook == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := Caller{
			Method: r.Method + " " + r.URL.Path, Address: r.RemoteAddr, Host: r.Host, TLS: r.TLS,
			Header: r.Header.Values,
		}
		ctx, err := hook(r.Context(), &c)
		switch {
		case err == nil && ctx == r.Context():
			next.ServeHTTP(w, r)
		case err == nil:
			next.ServeHTTP(w, r.WithContext(ctx))
		case errors.Is(err, ErrUnauthenticated):
			w.Header().Set("WWW-Authenticate", "Bearer") // required by RFC 9110, section 15.5.2
			writeError(w, http.StatusUnauthorized, "unauthenticated", err.Error())
		case errors.Is(err, ErrForbidden):
			writeError(w, http.StatusForbidden, "permission_denied", err.Error())
		case errors.Is(err, policy.ErrUnavailable):
			writeError(w, http.StatusServiceUnavailable, "unavailable", err.Error())
		default:
			writeError(w, http.StatusInternalServerError, "internal", hookFailedText)
		}
	})
}

func writeError(w http.ResponseWriter, status int, code, message string) {
	body, err := json.Marshal(map[string]any{"error": map[string]string{"code": code, "message": message}})
	if err != nil { // strings can always be encoded
		body = nil
	}
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the caller has disconnected
}
