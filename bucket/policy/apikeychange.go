package policy

import (
	"crypto/rand"
	"errors"
	"net/netip"
	"time"
)

// ErrUnknownAPIKey is wrapped by the error for a change of an API key that is not stored.
var ErrUnknownAPIKey = errors.New("no stored API key has this hash, or it is revoked")

// apiKeyPrefix lets people and secret scanners tell a customer's key from an access token.
const apiKeyPrefix = "drk_"

const (
	hintChars    = 4
	maxHintBytes = 16
)

// Generate returns a new secret key, and sets the Hash and Hint of k. The key has 130 random bits
// besides those that the hint shows.
func (k *APIKey) Generate() (secret string) {
	k.Hint = apiKeyPrefix + rand.Text()[:hintChars]
	secret = k.Hint + rand.Text()
	k.Hash = HashKey(secret)
	return secret
}

// An APIKeyChange updates a stored API key. A nil field stays as it is, and a zero value clears it.
type APIKeyChange struct {
	Hash                     KeyHash
	User, Tenant, Tier, Name *string
	Addresses                *[]netip.Prefix
	ExpiresAt                *time.Time
}

// Apply returns k with the fields that c sets.
func (c *APIKeyChange) Apply(k APIKey) APIKey {
	k.Hash = c.Hash
	assign(&k.User, c.User)
	assign(&k.Tenant, c.Tenant)
	assign(&k.Tier, c.Tier)
	assign(&k.Name, c.Name)
	assign(&k.Addresses, c.Addresses)
	assign(&k.ExpiresAt, c.ExpiresAt)
	return k
}

// An APIKeyResult is the outcome of creating or updating an API key, with the key as it is stored.
type APIKeyResult struct {
	Key APIKey
	KeyResult
}
