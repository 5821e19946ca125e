package undecided

import (
	"errors"
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
)

var errNoNode = fmt.Errorf("%w: no node responded to the client", policy.ErrUnavailable)

// Err returns the error of a check that returned d and err. An admission by the Fallback of a remote
// client counts as policy.ErrUnavailable, so that the caller's own FailClosed or OnError applies.
//
// Such an admission is recognized by its value, which survives any wrapper around the client. It
// names no node, unlike one by a policy's on_unreachable, which is a decision and stands.
func Err(d *policy.Decision, err error) error {
	if err == nil && d.DecidedBy == policy.Timeout && d.Allowed && d.Degraded && d.Node == "" {
		return errNoNode
	}
	return err
}

// IsMisconfigured reports whether err can only be fixed by changing the caller's options or the
// policies. Failing open on such an error would disable the limit permanently.
func IsMisconfigured(err error) bool {
	return errors.Is(err, policy.ErrMismatch) ||
		errors.Is(err, policy.ErrUnknownPolicy) && !errors.Is(err, policy.ErrNoPolicies)
}
