package web

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Breakers lets operators open and close the circuit breakers of policies. Results are encoded with
// encoding/json, and errors wrap a sentinel of package policy. The methods are called concurrently.
type Breakers interface {
	// Status returns the state of a policy's breaker, or of all breakers if policyName is empty.
	Status(ctx context.Context, policyName string) (any, error)
	// Set opens or closes the breaker of a policy.
	Set(ctx context.Context, policyName string, open bool, reason string) (any, error)
}

// TemporaryBreakers is optionally implemented by Breakers to support the field expires_at.
type TemporaryBreakers interface {
	// SetUntil is like Set, but the breaker returns to its previous state at the given time.
	SetUntil(ctx context.Context, policyName string, open bool, until time.Time, reason string) (any, error)
}

const maxBreakerBytes = 8 << 10

// breakerBody is the body of /v1/breakers/open and /v1/breakers/close.
type breakerBody struct{ policy, reason, expiresAt *string }

var breakerFields = fields[breakerBody]{
	"policy":     func(p parser, at string, b *breakerBody) (err error) { b.policy, err = p.text(at); return },
	"reason":     func(p parser, at string, b *breakerBody) (err error) { b.reason, err = p.text(at); return },
	"expires_at": func(p parser, at string, b *breakerBody) (err error) { b.expiresAt, err = p.text(at); return },
}

// breakers registers the routes of /v1/breakers.
func (s *server) breakers(route func(method, path string, h http.HandlerFunc), b Breakers) {
	route(http.MethodGet, "/v1/breakers", func(w http.ResponseWriter, r *http.Request) {
		out, err := b.Status(r.Context(), r.URL.Query().Get("policy"))
		s.reply(w, r, out, err)
	})
	route(http.MethodPost, "/v1/breakers/open", s.setBreaker(b, true))
	route(http.MethodPost, "/v1/breakers/close", s.setBreaker(b, false))
}

func (s *server) setBreaker(b Breakers, open bool) http.HandlerFunc {
	set := func(w http.ResponseWriter, r *http.Request, in *breakerBody) {
		if value(in.policy) == "" {
			s.fail(w, r, fmt.Errorf(`%w: policy is missing: want {"policy": NAME, "reason": TEXT}`, policy.ErrInvalid))
			return
		}
		var out any
		until, err := parseExpiry(in.expiresAt)
		switch temporary, supported := b.(TemporaryBreakers); {
		case err != nil:
			err = fmt.Errorf("%w: %w", policy.ErrInvalid, err)
		case until.IsZero():
			out, err = b.Set(r.Context(), *in.policy, open, value(in.reason))
		case supported:
			out, err = temporary.SetUntil(r.Context(), *in.policy, open, until, value(in.reason))
		default:
			err = fmt.Errorf("%w: expires_at: this server does not support temporary breakers", policy.ErrInvalid)
		}
		s.reply(w, r, out, err)
	}
	return jsonHandler(s, maxBreakerBytes, breakerFields, set)
}
