package middleware

import (
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// fail returns the default OnError. log may be nil.
func fail(closed bool, log *slog.Logger) func(http.ResponseWriter, *http.Request, http.Handler, error) {
	var failures, mistakes atomic.Uint64
	return func(w http.ResponseWriter, r *http.Request, next http.Handler, err error) {
		if _, noAddress := errors.AsType[noAddressError](err); noAddress || undecided.IsMisconfigured(err) {
			if n := mistakes.Add(1); n&(n-1) == 0 {
				loud := log
				if loud == nil {
					loud = slog.Default()
				}
				loud.ErrorContext(r.Context(), "requests are answered 500: correct the Options of the rate limit middleware, or the policies",
					"err", err, "requests", n)
			}
			http.Error(w, http.StatusText(http.StatusInternalServerError), http.StatusInternalServerError)
			return
		}
		refused := errors.Is(err, ErrNoKey) || errors.Is(err, policy.ErrInvalid)
		if n := failures.Add(1); n&(n-1) == 0 && log != nil {
			log.WarnContext(r.Context(), "request not decided; "+
				"if the request is valid, check that the limiter runs and can be reached", "err", err, "served", !refused && !closed, "failures", n)
		}
		switch {
		case refused:
			http.Error(w, http.StatusText(http.StatusBadRequest), http.StatusBadRequest)
		case closed:
			inflight.Excuse(r.Context())
			headers.Deny(policy.Decision{DecidedBy: policy.Timeout}).Write(w, 0)
		default:
			next.ServeHTTP(w, r)
		}
	}
}
