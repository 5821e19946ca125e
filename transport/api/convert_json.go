package api

import (
	"cmp"
	"errors"
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// errorFromJSON converts an error of the HTTP API.
func errorFromJSON(e web.Error) error {
	kind := policy.ErrUnavailable
	switch e.Code {
	case "invalid_argument", "too_large":
		kind = policy.ErrInvalid
	case "unauthenticated":
		kind = door.ErrUnauthenticated
	case "permission_denied":
		kind = door.ErrForbidden
	case "not_found":
		switch e.Reason {
		case "unknown_policy", "no_policies":
			kind = policy.ErrUnknownPolicy
		case "unknown_api_key":
			kind = policy.ErrUnknownAPIKey
		default: // the route is disabled
			kind = errors.ErrUnsupported
		}
	}
	return policy.ErrorFromText(kind, e.Message)
}

// decisionFromJSON converts a decision of the HTTP API.
func decisionFromJSON(j *web.Decision) policy.Decision {
	d := policy.Decision{
		Allowed: j.Allowed, Never: j.Never, Degraded: j.Degraded, Overage: j.Overage, ShadowDenied: j.ShadowDenied,
		Limit: j.Limit, Remaining: j.Remaining, Policy: j.Policy, LimitName: j.LimitName, Unit: j.Unit, Node: j.Node,
		ResetAfter: time.Duration(j.ResetAfter), Window: time.Duration(j.Window),
		DecidedBy: enumByName[policy.DecidedBy](j.DecidedBy), Refusal: enumByName[policy.Refusal](j.Refusal),
	}
	if wait := cmp.Or(j.RetryAfter, j.Wait); wait != nil {
		d.RetryAfter = time.Duration(*wait)
	}
	_ = d.Denial.UnmarshalText([]byte(j.Denial)) // an admission has none
	return d
}

type enum interface {
	~uint8
	String() string
}

// enumByName returns the value with the given name, or 0.
func enumByName[T enum](name string) T {
	for v := T(0); v < math.MaxUint8; v++ {
		if v.String() == name {
			return v
		}
	}
	return 0
}
