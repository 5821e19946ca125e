package api

import (
	"net/http"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/web"
)

// The paths are not below /v1/limits, where each name belongs to the overrides of a policy.
func (a *Admin) enforcementRoutes() []web.Route {
	return []web.Route{
		web.Post("/v1/enforcement/off", small, a.turnLimitsOff),
		web.Post("/v1/enforcement/on", small, a.turnLimitsOn),
	}
}

// LimitsOnRequest is the body of POST /v1/enforcement/on.
type LimitsOnRequest struct {
	Name   *string `json:"name,omitempty"`
	Reason string  `json:"reason,omitempty"`
}

// LimitsOffRequest is the body of POST /v1/enforcement/off.
type LimitsOffRequest struct {
	Name      *string `json:"name,omitempty"`
	Reason    string  `json:"reason,omitempty"`
	ExpiresAt *string `json:"expires_at,omitempty"`
}

func (a *Admin) turnLimitsOff(r *http.Request, in *LimitsOffRequest) (out node.EnforcementStatus, err error) {
	name, err := limitsName(in.Name)
	if err != nil {
		return out, err
	}
	until, err := parseExpiry(in.ExpiresAt)
	if err != nil {
		return out, err
	}
	return a.Node.TurnLimitsOff(r.Context(), name, until, in.Reason)
}

func (a *Admin) turnLimitsOn(r *http.Request, in *LimitsOnRequest) (out node.EnforcementStatus, err error) {
	name, err := limitsName(in.Name)
	if err != nil {
		return out, err
	}
	return a.Node.TurnLimitsOn(r.Context(), name, in.Reason)
}

// limitsName rejects an empty name, because an unset variable must not switch all limits.
func limitsName(name *string) (string, error) {
	switch {
	case name == nil:
		return "", nil
	case *name == "":
		return "", invalid("the name is empty: give that of a policy or of a limit in code, or omit it for all limits")
	}
	return *name, nil
}
