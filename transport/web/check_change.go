package web

import (
	"cmp"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// ResetRequest is the body of /v1/reset.
type ResetRequest struct {
	Check  `only:"policy key key_base64 parts attributes"`
	Name   string `json:"name"`
	Inline bool   `json:"inline"`
}

func resetRoute(resetter door.Resetter) Route {
	return Post("/v1/reset", maxCheckBytes, func(r *http.Request, in *ResetRequest) (policy.ResetResult, error) {
		req, err := in.Request()
		if err != nil {
			return policy.ResetResult{}, err
		}
		return resetter.Reset(r.Context(), policy.ResetRequest{
			Policy: req.Policy, Parts: req.Parts, Attributes: req.Attributes, Name: in.Name, Inline: in.Inline,
		})
	})
}

type pauseRequest struct {
	Check    `only:"policy key key_base64 parts attributes limit"`
	Duration *string `json:"duration"`
}

type pauseResponse struct {
	PausedFor seconds `json:"paused_for"`
}

func pauseRoute(pauser door.Pauser) Route {
	return Post("/v1/pause", maxCheckBytes, func(r *http.Request, in *pauseRequest) (pauseResponse, error) {
		req, keyErr := in.Request()
		d, durationErr := ParseDuration("duration", in.Duration)
		if err := cmp.Or(keyErr, durationErr); err != nil {
			return pauseResponse{}, err
		}
		left, err := pauser.Pause(r.Context(), req, d)
		return pauseResponse{seconds(left)}, err
	})
}
