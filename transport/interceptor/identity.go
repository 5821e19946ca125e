package interceptor

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/nested"
)

// IdentityOf returns the user, tenant and tier of the request's API key. ctx is the context of the
// handler. It reports false if no key was verified. See also Options.Authenticate.
func IdentityOf(ctx context.Context) (policy.Identity, bool) { return nested.IdentityOf(ctx) }
