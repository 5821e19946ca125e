package policy

import "context"

type identityKey struct{}

// WithIdentity returns a context for one Check or Reserve, and the place where a node stores the owner
// of the request's API key. That stays zero unless the node has verified the key. Package api does not
// send it.
func WithIdentity(ctx context.Context) (context.Context, *APIKey) {
	owner := new(APIKey)
	return context.WithValue(ctx, identityKey{}, owner), owner
}

// ReportIdentity stores the user, tenant and tier of k if ctx comes from WithIdentity.
func ReportIdentity(ctx context.Context, k *APIKey) {
	if owner, ok := ctx.Value(identityKey{}).(*APIKey); ok {
		owner.User = k.User
		owner.Tenant = k.Tenant
		owner.Tier = k.Tier
	}
}
