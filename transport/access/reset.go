package access

import (
	"context"
	"fmt"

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

// Resetter wraps r so that a caller admitted by a Guard may reset only the policies of its access token.
// A reset counts as a check against the token's rate limit, which rates counts as in Enforce.
func Resetter(r door.Resetter, rates door.Limiter) door.Resetter {
	return resetter{r, limiter{rates: rates}}
}

type resetter struct {
	next    door.Resetter
	limiter limiter
}

// Reset implements door.Resetter.
func (r resetter) Reset(ctx context.Context, req policy.ResetRequest) (res policy.ResetResult, err error) {
	if err := r.limiter.permitChange(ctx, req.Request()); err != nil {
		return res, err
	}
	return r.next.Reset(ctx, req)
}

// permitChange counts a reset or a pause as a check of its key, and returns an error if the caller's access
// token does not allow that check.
func (l limiter) permitChange(ctx context.Context, req policy.Request) error {
	switch rejection := l.enforce(ctx, []policy.Request{req}); {
	case rejection == nil:
		return nil
	case rejection.Err != nil:
		return rejection.Err
	}
	token := ctx.Value(callerKey{}).(*caller).entry
	return fmt.Errorf("%w: access token %q exceeds its rate limit of %s: retry later", policy.ErrUnavailable, token.Name, token.Rate)
}
