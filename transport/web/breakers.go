package web

import (
	"context"
	"fmt"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Breakers are the breakers that operators open and close. What the methods return is shown as encoding/json has it. An error wraps a sentinel of package
// policy. They are called from many goroutines at once.
type Breakers interface {
	// Status says how the breaker of a policy stands, or all if the name is empty.
	Status(ctx context.Context, policyName string) (any, error)
	// Set opens or closes the breaker of a policy.
	Set(ctx context.Context, policyName string, open bool, reason string) (any, error)
}

const breakerBytes = 8 << 10

// breakerOrder is the body of what changes a breaker.
type breakerOrder struct{ policy, reason *string }

var breakerFields = fields[breakerOrder]{
	"policy": func(w walk, at string, b *breakerOrder) (err error) { b.policy, err = w.text(at); return },
	"reason": func(w walk, at string, b *breakerOrder) (err error) { b.reason, err = w.text(at); return },
}

// breakers adds the routes.
func (s *server) breakers(route func(method, path string, h http.HandlerFunc), b Breakers) {
	route(http.MethodGet, "/v1/breakers", func(w http.ResponseWriter, r *http.Request) {
		out, err := b.Status(r.Context(), r.URL.Query().Get("policy"))
		s.reply(w, r, out, err)
	})
	route(http.MethodPost, "/v1/breakers/open", s.setBreaker(b, true))
	route(http.MethodPost, "/v1/breakers/close", s.setBreaker(b, false))
}

func (s *server) setBreaker(b Breakers, open bool) http.HandlerFunc {
	return order(s, breakerBytes, breakerFields, func(w http.ResponseWriter, r *http.Request, in *breakerOrder) {
		if value(in.policy) == "" {
			s.fail(w, r, fmt.Errorf(`%w: no policy is named: want {"policy": NAME, "reason": TEXT}`, policy.ErrInvalid))
			return
		}
		out, err := b.Set(r.Context(), *in.policy, open, value(in.reason))
		s.reply(w, r, out, err)
	})
}
