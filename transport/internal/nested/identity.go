package nested

import (
	"context"

	"github.com/drossel-dev/drossel/bucket/policy"
)

type userKey struct{}

// IdentityOf returns the owner of the API key that the innermost layer around ctx has verified.
func IdentityOf(ctx context.Context) (policy.Identity, bool) {
	k, ok := ctx.Value(userKey{}).(*policy.APIKey)
	if !ok {
		return policy.Identity{}, false
	}
	return policy.Identity{User: k.User, Tenant: k.Tenant, Tier: k.Tier}, true
}
