package access

import (
	"context"
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// The calls that reset a key.
const (
	resetPath   = "/v1/reset"
	resetMethod = "/drossel.v1.Resetter/Reset"
)

func isReset(method string) bool { return method == "POST "+resetPath || method == resetMethod }

// grantsReset reports whether c is a reset by a token with the permission Token.Reset. It then needs
// only the role Check, and is served where checks are.
func (g *Guard) grantsReset(c *door.Caller) bool {
	if !isReset(c.Method) {
		return false
	}
	e, err := g.presentedToken(c)
	return err == nil && e != nil && e.Reset
}

// resetAdvice ends the error for a reset that is not permitted.
const resetAdvice = "an application needs an access token from drossel token new --allow-reset"

// Changes lets a caller whom a Guard has admitted reset or pause only the keys that their access token may
// check. Each change counts as a check against the token's rate limit.
type Changes struct {
	Node interface {
		door.Limiter
		door.Resetter
		door.Pauser
	}
}

// Reset implements door.Resetter.
func (c Changes) Reset(ctx context.Context, req policy.ResetRequest) (res policy.ResetResult, err error) {
	if err := c.permit(ctx, req.Request()); err != nil {
		return res, err
	}
	return c.Node.Reset(ctx, req)
}

// Pause implements door.Pauser.
func (c Changes) Pause(ctx context.Context, req policy.Request, d time.Duration) (time.Duration, error) {
	if err := c.permit(ctx, req); err != nil {
		return 0, err
	}
	return c.Node.Pause(ctx, req, d)
}

func (c Changes) permit(ctx context.Context, req policy.Request) error {
	switch rejection := (limiter{c.Node}).enforce(ctx, []policy.Request{req}); {
	case rejection == nil:
		return nil
	case rejection.Err != nil:
		return rejection.Err
	}
	token := ctx.Value(callerKey{}).(*caller).entry
	return fmt.Errorf("%w: access token %q exceeds its rate limit of %s: retry later",
		policy.ErrUnavailable, token.Name, token.Rate)
}
