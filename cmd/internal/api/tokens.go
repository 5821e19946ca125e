package api

import (
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/web"
)

func (a *Admin) tokenRoutes() []web.Route {
	return []web.Route{
		web.Get("/v1/tokens", view(func() []access.Listed { return a.Node.Tokens().List() })),
		web.Post("/v1/tokens", medium, a.newToken),
		web.Post("/v1/tokens/revoke", medium, a.revokeToken),
	}
}

// TokenRequest is the body of POST /v1/tokens.
type TokenRequest struct {
	Name     string   `json:"name"`
	Role     string   `json:"role"`
	Policies []string `json:"policies,omitempty"`
	Networks []string `json:"networks,omitempty"`
	Rate     string   `json:"rate,omitempty"`
	Lasts    *string  `json:"lasts,omitempty"`
	Reset    bool     `json:"reset,omitempty"`
	Force    bool     `json:"force,omitempty"`
}

// TokenResponse is the response to a TokenRequest. No other response contains the token's text.
type TokenResponse struct {
	Token string `json:"token"`
	node.TokenChange
}

func (a *Admin) newToken(r *http.Request, in *TokenRequest) (out TokenResponse, err error) {
	t := access.Token{Name: in.Name, Role: access.Role(in.Role), Rate: in.Rate, Reset: in.Reset}
	t.Policies = append(t.Policies, in.Policies...) // an empty list is nil, which restricts nothing
	if t.Networks, err = headers.ParseNetworks(in.Networks); err != nil {
		return out, invalid("%w", err)
	}
	if in.Lasts != nil {
		lasts, err := time.ParseDuration(*in.Lasts)
		if err != nil || lasts <= 0 {
			return out, invalid("lasts is %s, want a duration such as 720h", yamltext.Quote(*in.Lasts))
		}
		t.Ends = time.Now().Add(lasts).UTC().Truncate(time.Second)
	}
	if err := access.Lockout(r.Context()); err != nil && !in.Force {
		return out, conflict(err)
	}
	out.Token, out.TokenChange, err = a.Node.NewToken(r.Context(), t, a.HasOwnToken)
	return out, err
}

// RevokeRequest is the body of POST /v1/tokens/revoke.
type RevokeRequest struct {
	Name  string `json:"name"`
	Force bool   `json:"force"`
}

func (a *Admin) revokeToken(r *http.Request, in *RevokeRequest) (node.TokenChange, error) {
	if in.Name == "" {
		return node.TokenChange{}, invalid(`name is missing: want {"name": NAME_OR_ID}`)
	}
	return a.Node.RevokeToken(r.Context(), in.Name, in.Force || a.HasOwnToken)
}
