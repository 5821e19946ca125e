package policy

import (
	"fmt"
	"maps"
	"strings"
)

// limitsInvalidKeys reports whether p is the policy of APIKeys.Invalid. a may be nil.
func (a *APIKeys) limitsInvalidKeys(p *Policy) bool { return a != nil && a.Invalid == p.Name }

// attributesFor returns the attributes as p sees them. A guesser can use any address of its IPv6 network,
// so for the policy of Invalid, ip is an address even if the file does not declare it.
func (a *APIKeys) attributesFor(p *Policy, attrs map[string]Attribute) map[string]Attribute {
	if _, declared := attrs[addressAttribute]; declared || !a.limitsInvalidKeys(p) {
		return attrs
	}
	attrs = maps.Clone(attrs) // not nil: it has the attribute of the key
	attrs[addressAttribute] = Attribute{IPv6: 64}
	return attrs
}

// invalidKeysProblem describes what is wrong with APIKeys.Invalid, or returns "".
func (s *Set) invalidKeysProblem() string {
	a := s.def.APIKeys
	if a == nil || a.Invalid == "" {
		return ""
	}
	p := s.byName[a.Invalid]
	switch {
	case p == nil:
		return "invalid: " + s.unknown(a.Invalid).Error()
	case len(p.When)+len(p.Not)+len(p.With)+len(p.Replaces) > 0:
		return fmt.Sprintf("invalid: policy %s counts every invalid key, and nothing else: "+
			"remove its when, with and replaces", quoted(p.Name))
	case len(p.Key) == 0:
		return fmt.Sprintf("invalid: policy %s has no key, so one client could lock out all: set key: [ip]", quoted(p.Name))
	}
	for _, part := range p.Key {
		for name := range strings.SplitSeq(part, "|") {
			if name == a.Attribute || name == userAttribute || name == tenantAttribute || name == TierAttribute {
				return fmt.Sprintf("invalid: policy %s has %s in its key, which does not identify a client that guesses "+
					"keys: set key: [ip]", quoted(p.Name), name)
			}
		}
	}
	return ""
}

// GuessOf returns the request that counts an invalid API key among these attributes. It has only those
// that form the key, so that a guess also counts on an exempt route. p must be the policy of
// APIKeys.Invalid.
func (p *Policy) GuessOf(attributes map[string]string) Request {
	req := Request{Policy: p.Name, Attributes: make(map[string]string, len(p.parts)), NoWait: true}
	for _, part := range p.parts {
		for _, name := range part.names {
			if value := attributes[name]; value != "" {
				req.Attributes[name] = value
			}
		}
	}
	return req
}
