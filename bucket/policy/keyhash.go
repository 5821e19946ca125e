package policy

import "fmt"

// Operators have only the hashes of API keys, so reports and commands accept them. Checks must not.

// FindOwner returns the API key with the given text or hash, whatever its addresses. find may be nil.
// It must not be used to authenticate a request.
func (s *Set) FindOwner(keyOrHash string, find FindKey) (*APIKey, KeyVerdict) {
	k, v := s.findHash(HashKey(keyOrHash), find)
	if h, ok := asHash(keyOrHash); ok && v == KeyUnknown {
		return s.findHash(h, find)
	}
	return k, v
}

func asHash(text string) (h KeyHash, ok bool) {
	if len(text) != 2*len(h) {
		return h, false
	}
	err := h.UnmarshalText([]byte(text))
	return h, err == nil
}

// RejectKeyHash returns an error if the request's policy is keyed by API key, and the request has the
// hash of a known key in its place. That would select a bucket that no check uses. The error wraps
// ErrInvalid or ErrUnavailable.
func (s *Set) RejectKeyHash(req *Request, find FindKey) error {
	if s.APIKeys() == nil || s.byName[req.Policy] == nil {
		return nil
	}
	p := s.byName[req.Policy]
	for i := range p.parts {
		value, alt := p.keyValue(req, i)
		h, ok := asHash(value)
		if !ok || p.parts[i].names[alt] != s.def.APIKeys.Attribute {
			continue
		}
		switch _, v := s.findHash(h, find); v {
		case KeyUnknown:
		case KeyUnchecked:
			return fmt.Errorf("%w: the node that stores the API key is unreachable: try again", ErrUnavailable)
		default:
			return fmt.Errorf("%w: this is the hash of an API key, but policy %s counts by the key itself, which "+
				"nodes do not store: give the key, or issue a new one; in a policy that is keyed by user or tenant, "+
				"the attribute %s=HASH names the key's owner", ErrInvalid, quoted(p.Name), s.def.APIKeys.Attribute)
		}
	}
	return nil
}

// NamesSender reports whether a request has a user, tenant or tier among its attributes.
func (r *Request) NamesSender() bool {
	return r.Attributes[userAttribute] != "" || r.Attributes[tenantAttribute] != "" || r.Attributes[TierAttribute] != ""
}

// Impersonate makes a simulated request come from the owner of the API key whose hash it has in place
// of the key, and reports whether it did. find may be nil.
func (s *Set) Impersonate(req *Request, find FindKey) bool {
	a := s.APIKeys()
	if !a.Verifies(req) || a.Shadow {
		return false
	}
	h, ok := asHash(req.Attributes[a.Attribute])
	if !ok {
		return false
	}
	k, _ := s.judgeHash(h, req, find)
	if k != nil {
		req.Identify(k)
		req.Authenticated = true
	}
	return k != nil
}
