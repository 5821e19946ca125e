package limit

import (
	"context"
	"errors"
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// A resetter is a Backend that can reset keys.
type resetter interface {
	Reset(ctx context.Context, req policy.ResetRequest) (policy.ResetResult, error)
}

// Reset clears the usage of a key as Allow counts it, for example after a successful login. A key without
// usage is not an error. With Config.Remote, the access token needs the permission to reset.
func (l *Limiter) Reset(ctx context.Context, key string) error {
	if l.policy == "" {
		return errNoPolicy
	}
	backend, req := l.backend, policy.ResetRequest{Policy: l.policy, Key: key}
	if b, ok := backend.(*inline); ok {
		backend, req.Inline = b.backend, true
	}
	r, ok := backend.(resetter)
	if !ok {
		return fmt.Errorf("%w: Config.Using has no Reset method like that of a node", errors.ErrUnsupported)
	}
	_, err := r.Reset(ctx, req)
	return err
}
