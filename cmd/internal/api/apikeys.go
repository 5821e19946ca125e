package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

func (a *Admin) apiKeyRoutes() []web.Route {
	return []web.Route{
		web.Get("/v1/api-keys", a.apiKeys, access.Read, access.Customers),
		web.Post("/v1/api-keys", maxBatch, a.setAPIKeys, access.Customers),
		web.Post("/v1/api-keys/generate", medium, a.generateAPIKey, access.Customers),
		web.Patch("/v1/api-keys/{hash}", medium, a.updateAPIKey, access.Customers),
		web.Delete("/v1/api-keys/{hash}", a.revokeAPIKey, access.Customers),
		web.Post("/v1/api-keys/{hash}/rotate", medium, a.rotateAPIKey, access.Customers),
	}
}

var errNoDataDir = invalid("this node has no data directory for API keys and customers, %s", DataDirAdvice)

// mayForce returns the context of r, which is forced if the query has force=true.
func mayForce(r *http.Request) context.Context {
	if r.URL.Query().Get("force") == "true" {
		return node.WithForce(r.Context())
	}
	return r.Context()
}

// parseHash never quotes text, because the caller may have sent the API key itself by mistake.
func parseHash(text string) (hash policy.KeyHash, err error) {
	if err := hash.UnmarshalText([]byte(text)); err != nil {
		return hash, invalid("hash: %w", err)
	}
	return hash, nil
}

// apiKeyPage is the response to GET /v1/api-keys.
type apiKeyPage struct {
	Keys []policy.APIKey `json:"keys"`
	Next string          `json:"next,omitempty"`
}

func (a *Admin) apiKeys(r *http.Request) (apiKeyPage, error) {
	q, err := pageQuery(r, "hash", "tenant", "user", "tenant_prefix")
	if err != nil {
		return apiKeyPage{}, err
	}
	page, err := a.Node.ListAPIKeys(r.Context(), q)
	return apiKeyPage{append([]policy.APIKey{}, page.Keys...), page.Next}, err
}

// apiKeyItem is an item of POST /v1/api-keys. It sets or revokes one key, or changes only its expiry.
type apiKeyItem struct {
	Hash      string   `json:"hash"`
	User      string   `json:"user,omitempty"`
	Tenant    string   `json:"tenant,omitempty"`
	Tier      string   `json:"tier,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	ExpiresAt *string  `json:"expires_at,omitempty"`
	Revoke    bool     `json:"revoke,omitempty"`
	Name      string   `json:"name,omitempty"`
	Hint      string   `json:"hint,omitempty"`
}

func (in *apiKeyItem) key(dryRun bool) (k policy.APIKey, err error) {
	k = policy.APIKey{User: in.User, Tenant: in.Tenant, Tier: in.Tier, Name: in.Name, Hint: in.Hint}
	if k.Hash, err = parseHash(in.Hash); err != nil {
		return k, err
	}
	if k.Addresses, err = policy.ParseAddresses(in.Addresses); err != nil {
		return k, invalid("%w", err)
	}
	switch k.ExpiresAt, err = parseExpiry(in.ExpiresAt); {
	case err != nil:
		return k, err
	case in.Revoke && (hasOwner(k) || k.Addresses != nil || in.ExpiresAt != nil):
		return k, invalid("revoke cannot be combined with user, tenant, tier, addresses or expires_at")
	case in.Revoke, isExpiryAlone(k) && !dryRun:
		return k, nil
	}
	if err := k.Validate(); err != nil {
		return k, invalid("%w", err)
	}
	return k, nil
}

// hasOwner reports whether k is not a revocation.
func hasOwner(k policy.APIKey) bool { return k.User+k.Tenant+k.Tier != "" }

func isExpiryAlone(k policy.APIKey) bool {
	return !k.ExpiresAt.IsZero() && !hasOwner(k) && k.Name+k.Hint == "" && k.Addresses == nil
}

func (a *Admin) setAPIKeys(r *http.Request, in *KeysRequest) (batchResponse, error) {
	if in.Keys == nil {
		return batchResponse{}, invalid(`want {"keys": [{"hash", "user", "tenant", "tier", "addresses"}]}`)
	}
	query := r.URL.Query()
	convert := func(item *apiKeyItem) (policy.APIKey, error) {
		k, err := item.key(in.DryRun)
		k.Partial, k.Restore = query.Get("partial") == "true", query.Get("restore") == "true"
		return k, err
	}
	return applyBatch(a, r, "setting API keys", in.Keys, convert, func(keys []policy.APIKey) []itemResult {
		if in.DryRun {
			return convertAll(a.Node.PlanAPIKeys(r.Context(), keys), newItemResult)
		}
		return convertAll(a.storeAPIKeys(mayForce(r), keys), newItemResult)
	}), nil
}

// storeAPIKeys sets and revokes keys, and then changes the expiry of those that have nothing else.
func (a *Admin) storeAPIKeys(ctx context.Context, keys []policy.APIKey) []policy.KeyResult {
	results := slices.Repeat([]policy.KeyResult{{Err: errNoDataDir}}, len(keys))
	var whole []policy.APIKey
	var expiries []policy.APIKeyChange
	var wholeAt, expiryAt []int
	for i, k := range keys {
		if isExpiryAlone(k) {
			expiries = append(expiries, policy.APIKeyChange{Hash: k.Hash, ExpiresAt: &k.ExpiresAt})
			expiryAt = append(expiryAt, i)
		} else {
			whole, wholeAt = append(whole, k), append(wholeAt, i)
		}
	}
	if a.Diskless == nil || !slices.ContainsFunc(whole, hasOwner) {
		for i, res := range a.Node.SetAPIKeys(ctx, whole) {
			results[wholeAt[i]] = res
		}
	}
	if len(expiries) > 0 {
		for i, res := range a.Node.Customers().UpdateKeys(ctx, expiries...) {
			results[expiryAt[i]] = res.KeyResult
		}
	}
	return results
}

// APIKeyRequest is the body that generates or updates an API key. An update keeps the fields that are nil.
type APIKeyRequest struct {
	User      *string  `json:"user,omitempty"`
	Tenant    *string  `json:"tenant,omitempty"`
	Tier      *string  `json:"tier,omitempty"`
	Name      *string  `json:"name,omitempty"`
	Addresses []string `json:"addresses,omitzero"`
	ExpiresAt *string  `json:"expires_at,omitempty"` // "" is never
}

func (in *APIKeyRequest) change() (c policy.APIKeyChange, err error) {
	c = policy.APIKeyChange{User: in.User, Tenant: in.Tenant, Tier: in.Tier, Name: in.Name}
	if in.ExpiresAt != nil {
		c.ExpiresAt = new(time.Time)
		if *in.ExpiresAt != "" {
			*c.ExpiresAt, err = parseExpiry(in.ExpiresAt)
		}
	}
	addresses, addressesErr := policy.ParseAddresses(in.Addresses)
	if in.Addresses != nil {
		c.Addresses = &addresses
	}
	return c, cmp.Or(err, addressesErr)
}

type apiKeyResponse struct {
	Secret string        `json:"secret,omitempty"`
	Key    policy.APIKey `json:"key"`
	writeResult
}

func newAPIKeyResponse(secret string, r policy.APIKeyResult) (apiKeyResponse, error) {
	return apiKeyResponse{secret, r.Key, newWriteResult(&r.KeyResult)}, r.Err
}

func (a *Admin) generateAPIKey(r *http.Request, in *APIKeyRequest) (out apiKeyResponse, err error) {
	c, err := in.change()
	if err != nil {
		return out, err
	}
	if a.Diskless != nil {
		return out, errNoDataDir
	}
	return newAPIKeyResponse(a.Node.Customers().GenerateKey(mayForce(r), c.Apply(policy.APIKey{})))
}

func (a *Admin) updateAPIKey(r *http.Request, in *APIKeyRequest) (out apiKeyResponse, err error) {
	c, err := in.change()
	if err == nil {
		c.Hash, err = parseHash(r.PathValue("hash"))
	}
	if err != nil {
		return out, err
	}
	return newAPIKeyResponse("", a.Node.Customers().UpdateKeys(r.Context(), c)[0])
}

func (a *Admin) revokeAPIKey(r *http.Request) (writeResult, error) {
	hash, err := parseHash(r.PathValue("hash"))
	if err != nil {
		return writeResult{}, err
	}
	res := a.Node.SetAPIKeys(r.Context(), []policy.APIKey{{Hash: hash}})[0]
	return newWriteResult(&res), res.Err
}

type rotateRequest struct {
	Grace *string `json:"grace"`
}

func (a *Admin) rotateAPIKey(r *http.Request, in *rotateRequest) (apiKeyResponse, error) {
	hash, hashErr := parseHash(r.PathValue("hash"))
	grace, graceErr := web.ParseDuration("grace", in.Grace)
	if err := cmp.Or(hashErr, graceErr); err != nil {
		return apiKeyResponse{}, err
	}
	return newAPIKeyResponse(a.Node.Customers().RotateKey(mayForce(r), hash, grace))
}
