package web

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A customerAgent acts for customers without their API keys. node.Customers implements it.
type customerAgent interface {
	Charge(ctx context.Context, id string, req policy.Request) (policy.Decision, error)
	Refund(ctx context.Context, id string, req policy.Request) (policy.Decision, error)
	RotateKey(ctx context.Context, hash policy.KeyHash, grace time.Duration) (string, policy.APIKeyResult)
}

type rotateBody struct{ grace *string }

var rotateFields = fields[rotateBody]{
	"grace": func(p parser, at string, b *rotateBody) (err error) { b.grace, err = p.text(at); return },
}

// backendRoutes registers the routes by which a backend acts for a customer.
func (s *server) backendRoutes(route func(method, path string, h http.HandlerFunc), cfg *Config) {
	if agent, ok := cfg.Customers.(customerAgent); ok {
		names := []string{"policy", "attributes", "cost", "costs", "request_id"}
		route(http.MethodPost, customersPath+"/{id}/charge", s.decideFor(agent.Charge, names))
		route(http.MethodPost, customersPath+"/{id}/refund", s.decideFor(agent.Refund, append(names, "ago")))
		if cfg.APIKeys != nil {
			route(http.MethodPost, apiKeysPath+"/{hash}/rotate", s.rotateKey(agent))
		}
	}
	if cfg.EraseCustomer != nil {
		erase := func(w http.ResponseWriter, r *http.Request, _ *struct{}) {
			out, err := cfg.EraseCustomer(r.Context(), r.PathValue("id"))
			s.reply(w, r, out, err)
		}
		route(http.MethodPost, customersPath+"/{id}/erase", jsonHandler(s, maxForgetBytes, nil, erase))
	}
}

// decideFor serves a charge or a refund, whose body has the named fields of a check.
func (s *server) decideFor(
	decide func(context.Context, string, policy.Request) (policy.Decision, error), names []string,
) http.HandlerFunc {
	return jsonHandler(s, maxCheckBytes, checkFields.only(names...), func(w http.ResponseWriter, r *http.Request, in *checkBody) {
		req, err := in.request()
		if err != nil {
			s.fail(w, r, fmt.Errorf("%w: %w", policy.ErrInvalid, err))
			return
		}
		d, err := decide(r.Context(), r.PathValue("id"), req)
		s.reply(w, r, newDecision(d), err)
	})
}

func (s *server) rotateKey(agent customerAgent) http.HandlerFunc {
	return jsonHandler(s, maxCheckBytes, rotateFields, func(w http.ResponseWriter, r *http.Request, in *rotateBody) {
		hash, err := hashInPath(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		grace, err := parseDuration("grace", in.grace)
		if err != nil {
			s.fail(w, r, fmt.Errorf("%w: %w", policy.ErrInvalid, err))
			return
		}
		secret, res := agent.RotateKey(r.Context(), hash, grace)
		s.reply(w, r, apiKeyResult{secret, res.Key, newKeyResult(&res.KeyResult)}, res.Err)
	})
}
