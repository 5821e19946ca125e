package policy

import "slices"

// KeyVerdict is the result of verifying a request's API key.
type KeyVerdict uint8

// The verdicts.
const (
	KeyValid     KeyVerdict = iota // the key is valid
	KeyMissing                     // the request has no key
	KeyUnknown                     // the key is not registered
	KeyRevoked                     // the key was revoked recently
	KeyMisplaced                   // the key is not allowed from the request's address
	KeyUnchecked                   // the node that stores the key is unreachable
	KeyExpired                     // the key is past its ExpiresAt
	keyVerdicts
)

var keyVerdictNames = [keyVerdicts]string{
	"valid", "missing", "unknown", "revoked", "misplaced", "unchecked", "expired",
}

// KeyVerdicts returns all verdicts.
func KeyVerdicts() []KeyVerdict {
	return []KeyVerdict{KeyValid, KeyMissing, KeyUnknown, KeyRevoked, KeyMisplaced, KeyUnchecked, KeyExpired}
}

// String returns the name used in metrics and JSON.
func (v KeyVerdict) String() string { return keyVerdictNames[min(v, keyVerdicts-1)] }

// Denies reports whether a request with verdict v is denied, unless the request is exempt. a may be
// nil.
func (a *APIKeys) Denies(v KeyVerdict) bool {
	return a != nil && !a.Shadow && v != KeyValid && (v != KeyMissing || a.Required)
}

// Verifies reports whether the API key of a request is verified. a may be nil.
func (a *APIKeys) Verifies(req *Request) bool {
	return a != nil && !(req.Authenticated && req.Attributes != nil) && !slices.Contains(a.Except, req.Policy)
}

// IsRequired reports whether requests without a key are counted as KeyMissing and, unless Shadow is
// set, denied. a may be nil.
func (a *APIKeys) IsRequired() bool { return a != nil && a.Required }

// FindKey looks up a key that the policies do not list, or list with an expiry, which takes a clock.
// The verdict is KeyValid, KeyUnknown, KeyRevoked, KeyExpired or KeyUnchecked.
type FindKey func(h KeyHash) (*APIKey, KeyVerdict)

// JudgeKey verifies the request's API key and returns its owner. The set must have APIKeys. find
// may be nil, and then no key expires.
func (s *Set) JudgeKey(req *Request, find FindKey) (k *APIKey, v KeyVerdict) {
	text := req.Attributes[s.def.APIKeys.Attribute]
	if text == "" {
		return nil, KeyMissing
	}
	k, v = s.judgeHash(HashKey(text), req, find)
	if former, ok := FormerHash(text); ok && v == KeyUnknown {
		return s.judgeHash(former, req, find)
	}
	return k, v
}

func (s *Set) judgeHash(h KeyHash, req *Request, find FindKey) (k *APIKey, v KeyVerdict) {
	if k, v = s.findHash(h, find); v != KeyValid {
		return nil, v
	}
	if !k.IsFor(req) {
		return nil, KeyMisplaced
	}
	return k, KeyValid
}

func (s *Set) findHash(h KeyHash, find FindKey) (*APIKey, KeyVerdict) {
	if k := s.apiKeys[h]; k != nil && (find == nil || k.ExpiresAt.IsZero()) {
		return k, KeyValid
	}
	if find == nil {
		return nil, KeyUnknown
	}
	return find(h)
}

// explainKey describes the effect of the request's API key, and returns the request as the policies
// see it.
func (s *Set) explainKey(req *Request, find FindKey) (*Request, string) {
	a := s.def.APIKeys
	if a == nil {
		return req, ""
	}
	if !a.Verifies(req) {
		return req, "not verified: the request's own user, tenant and tier apply"
	}
	k, v := s.JudgeKey(req, find)
	if h, ok := asHash(req.Attributes[a.Attribute]); ok && v == KeyUnknown {
		k, v = s.judgeHash(h, req, find)
	}
	text := v.String()
	if k != nil {
		for _, attr := range k.identity() {
			if attr.value != "" {
				text += ", " + attr.name + " " + quoted(attr.value)
			}
		}
	}
	if a.Shadow {
		return req, text + ", in shadow mode: the request is not changed"
	}
	identified := *req
	identified.Identify(k)
	if a.Denies(v) && !s.Exempt(&identified) {
		text += ": the request is denied"
	}
	return &identified, text
}
