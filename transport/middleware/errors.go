package middleware

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// defaultOnError returns the default Options.OnError, which logs errors when their count reaches a
// power of two. log may be nil.
func defaultOnError(failClosed bool, log *slog.Logger) func(http.ResponseWriter, *http.Request, http.Handler, error) {
	var failures, configErrors atomic.Uint64
	return func(w http.ResponseWriter, r *http.Request, next http.Handler, err error) {
		if _, noAddress := errors.AsType[noAddressError](err); noAddress || undecided.IsMisconfigured(err) {
			if n := configErrors.Add(1); n&(n-1) == 0 {
				cmp.Or(log, slog.Default()).ErrorContext(r.Context(),
					"responding with 500: correct the Options of the rate limit middleware, or the policies",
					"err", err, "requests", n)
			}
			http.Error(w, http.StatusText(http.StatusInternalServerError), http.StatusInternalServerError)
			return
		}
		clientError := errors.Is(err, ErrNoKey) || errors.Is(err, policy.ErrInvalid)
		if n := failures.Add(1); n&(n-1) == 0 && log != nil {
			log.WarnContext(r.Context(), "could not decide a request; "+
				"if the request is valid, check that the limiter is running and reachable",
				"err", err, "served", !clientError && !failClosed, "failures", n)
		}
		switch {
		case clientError:
			http.Error(w, http.StatusText(http.StatusBadRequest), http.StatusBadRequest)
		case failClosed:
			inflight.Excuse(r.Context())
			headers.Deny(policy.Decision{DecidedBy: policy.Timeout}).Write(w, 0)
		default:
			next.ServeHTTP(w, r)
		}
	}
}
