package api

import (
	"net/http"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

func (a *Admin) breakerRoutes() []web.Route {
	return []web.Route{
		web.Get("/v1/breakers", a.breakers, access.Read),
		web.Post("/v1/breakers/open", small, a.setBreaker(true)),
		web.Post("/v1/breakers/close", small, a.setBreaker(false)),
	}
}

func (a *Admin) breakers(r *http.Request) (node.BreakerStatus, error) {
	return a.Node.Breakers(r.Context(), r.URL.Query().Get("policy"))
}

// BreakerRequest is the body of POST /v1/breakers/open and /v1/breakers/close.
type BreakerRequest struct {
	Policy    string  `json:"policy"`
	Reason    string  `json:"reason,omitempty"`
	ExpiresAt *string `json:"expires_at,omitempty"`
}

func (a *Admin) setBreaker(open bool) func(*http.Request, *BreakerRequest) (node.BreakerStatus, error) {
	return func(r *http.Request, in *BreakerRequest) (out node.BreakerStatus, err error) {
		if in.Policy == "" {
			return out, invalid(`policy is missing: want {"policy": NAME, "reason": TEXT}`)
		}
		switch until, err := parseExpiry(in.ExpiresAt); {
		case err != nil:
			return out, err
		case !until.IsZero():
			return a.Node.SetBreakerUntil(r.Context(), in.Policy, open, until, in.Reason)
		case open:
			return a.Node.OpenBreaker(r.Context(), in.Policy, in.Reason)
		}
		return a.Node.CloseBreaker(r.Context(), in.Policy, in.Reason)
	}
}
