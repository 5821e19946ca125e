package web

import (
	"fmt"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

type apiKeyResult struct {
	Secret string        `json:"secret,omitempty"`
	Key    policy.APIKey `json:"key"`
	keyResult
}

// singleAPIKeys registers the routes below /v1/api-keys.
func (s *server) singleAPIKeys(mux *routeMux, store APIKeyStore, customers Customers) {
	editable := apiKeyFields.only("user", "tenant", "tier", "name", "addresses", "expires_at")
	generate := jsonHandler(s, maxCheckBytes, editable, func(w http.ResponseWriter, r *http.Request, in *apiKeyItem) {
		c, err := in.change()
		if err != nil {
			s.fail(w, r, err)
			return
		}
		secret, res := customers.GenerateKey(r.Context(), c.Apply(policy.APIKey{}))
		s.reply(w, r, apiKeyResult{secret, res.Key, newKeyResult(&res.KeyResult)}, res.Err)
	})
	update := jsonHandler(s, maxCheckBytes, editable, func(w http.ResponseWriter, r *http.Request, in *apiKeyItem) {
		c, err := in.change()
		if err == nil {
			c.Hash, err = hashInPath(r)
		}
		if err != nil {
			s.fail(w, r, err)
			return
		}
		res := customers.UpdateKeys(r.Context(), c)[0]
		s.reply(w, r, apiKeyResult{"", res.Key, newKeyResult(&res.KeyResult)}, res.Err)
	})
	revoke := func(w http.ResponseWriter, r *http.Request) {
		hash, err := hashInPath(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		res := store.SetAPIKeys(r.Context(), []policy.APIKey{{Hash: hash}})[0]
		s.reply(w, r, newKeyResult(&res), res.Err)
	}
	// In one ServeMux, a pattern for all methods of generate would conflict with those for a hash.
	var hashes routeMux
	hashes.add(apiKeysPath+"/{hash}", map[string]http.HandlerFunc{http.MethodPatch: update, http.MethodDelete: revoke})
	mux.handle(apiKeysPath+"/{hash}", &hashes)
	mux.add(apiKeysPath+"/generate", map[string]http.HandlerFunc{http.MethodPost: generate})
}

func hashInPath(r *http.Request) (hash policy.KeyHash, err error) {
	if err := hash.UnmarshalText([]byte(r.PathValue("hash"))); err != nil {
		return hash, fmt.Errorf("%w: hash: %w", policy.ErrInvalid, err)
	}
	return hash, nil
}

// change returns the fields that the item sets, without its hash. The error wraps policy.ErrInvalid.
func (in *apiKeyItem) change() (policy.APIKeyChange, error) {
	c := policy.APIKeyChange{User: in.user, Tenant: in.tenant, Tier: in.tier, Name: in.name}
	texts, err := stringList("addresses", in.addresses)
	if err == nil && in.expiresAt != nil {
		c.ExpiresAt = new(time.Time)
		if *in.expiresAt != "" {
			*c.ExpiresAt, err = parseExpiry(in.expiresAt)
		}
	}
	if err != nil {
		return c, fmt.Errorf("%w: %w", policy.ErrInvalid, err)
	}
	addresses, err := policy.ParseAddresses(texts)
	if in.addresses != nil {
		c.Addresses = &addresses
	}
	return c, err
}

// isExpiryAlone reports whether an item of POST /v1/api-keys has an expiry and no other attribute.
func isExpiryAlone(k *policy.APIKey) bool {
	return !k.ExpiresAt.IsZero() && k.User+k.Tenant+k.Tier+k.Name+k.Hint == "" && k.Addresses == nil
}
