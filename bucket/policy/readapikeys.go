package policy

import (
	"fmt"
	"net/netip"

	"go.yaml.in/yaml/v3"
)

var (
	apiKeysGrammar = grammar{
		name: "api_keys", fields: []string{"attribute", "required", "shadow", "invalid", "except", "keys"},
	}
	apiKeyGrammar = grammar{
		name: "api_key", fields: []string{"hash", "user", "tenant", "tier", "addresses", "expires_at"},
	}
)

// apiKeys reads the api_keys section. It need not list any keys, because they may all be in the
// limits store.
func (r *reader) apiKeys(n *yaml.Node) {
	const where = "api_keys: "
	r.APIKeys = new(APIKeys)
	m := r.mapping(n, where, apiKeysGrammar)
	if m == nil {
		return
	}
	if v := m.values["attribute"]; v != nil && r.expectName(v, where+"attribute: ") {
		r.APIKeys.Attribute = v.Value
	}
	if v := m.values["required"]; v != nil {
		r.APIKeys.Required = r.boolean(v, where+"required: ")
	}
	if v := m.values["shadow"]; v != nil {
		r.APIKeys.Shadow = r.boolean(v, where+"shadow: ")
	}
	if v := m.values["invalid"]; v != nil && r.expectName(v, where+"invalid: ") {
		r.APIKeys.Invalid, r.invalidKeys = v.Value, v
	}
	if v := m.values["except"]; v != nil && r.expect(v, yaml.SequenceNode, where+"except: ", "a list of policies") {
		r.exceptKeys = v
		for _, item := range v.Content {
			if r.expectName(item, where+"except: ") {
				r.APIKeys.Except = append(r.APIKeys.Except, item.Value)
			}
		}
	}
	var nodes []*yaml.Node
	const wantKeys = "a list of keys, such as [{hash: ..., user: ann}]"
	if v := m.values["keys"]; v != nil && r.expect(v, yaml.SequenceNode, where+"keys: ", wantKeys) {
		for i, item := range v.Content {
			if k, ok := r.apiKey(item, fmt.Sprintf("%skey %d: ", where, i+1)); ok {
				r.APIKeys.Keys, nodes = append(r.APIKeys.Keys, k), append(nodes, item)
			}
		}
	}
	r.APIKeys.validate(r.Attributes, func(key int, text string) {
		if key < 0 {
			r.errorf(n, "%s%s", where, text)
		} else {
			r.errorf(nodes[key], "%skey at line %d: %s", where, nodes[key].Line, text)
		}
	})
}

// apiKey reads one key. ok is false after an error.
func (r *reader) apiKey(n *yaml.Node, where string) (k APIKey, ok bool) {
	before := len(r.err.Problems)
	m := r.mapping(n, where, apiKeyGrammar)
	if m == nil {
		return k, false
	}
	const wantHash = "the SHA-256 of the key in hex"
	if v := r.required(m, where, "hash", wantHash); v != nil && r.expect(v, yaml.ScalarNode, where+"hash: ", wantHash) {
		// Use the raw text, because YAML takes a hash without letters for a number.
		if err := k.Hash.UnmarshalText([]byte(v.Value)); err != nil {
			r.errorf(v, "%shash: %v", where, err)
		}
	}
	for name, into := range map[string]*string{userAttribute: &k.User, tenantAttribute: &k.Tenant, TierAttribute: &k.Tier} {
		if v := m.values[name]; v != nil && r.expect(v, yaml.ScalarNode, where+name+": ", "a string") {
			*into = v.Value
		}
	}
	if v := m.values["expires_at"]; v != nil && r.expect(v, yaml.ScalarNode, where+"expires_at: ", "a date or a time") {
		var err error
		if k.ExpiresAt, err = ParseExpiry(v.Value); err != nil {
			r.errorf(v, "%sexpires_at: %v", where, err)
		}
	}
	const wantAddresses = "a list of addresses or networks, such as [192.0.2.0/24]"
	if v := m.values["addresses"]; v != nil && r.expect(v, yaml.SequenceNode, where+"addresses: ", wantAddresses) {
		for _, item := range v.Content {
			if !r.expect(item, yaml.ScalarNode, where+"addresses: ", "an address or a network") {
				continue
			}
			a, err := parseNetwork(item.Value)
			if err != nil {
				r.errorf(item, "%saddresses: %v", where, err)
			}
			k.Addresses = append(k.Addresses, a)
		}
		if len(v.Content) == 0 {
			r.errorf(v, "%saddresses: an empty list allows no address: remove the field to allow all", where)
		}
	}
	return k, len(r.err.Problems) == before
}

// ParseAddresses parses addresses and networks for APIKey.Addresses. The error wraps ErrInvalid.
func ParseAddresses(texts []string) (all []netip.Prefix, err error) {
	for _, text := range texts {
		a, err := parseNetwork(text)
		if err != nil {
			return nil, fmt.Errorf("%w: addresses: %w", ErrInvalid, err)
		}
		all = append(all, a)
	}
	return all, nil
}
