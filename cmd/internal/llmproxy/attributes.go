package llmproxy

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/net/http/httpguts"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// endUserAttribute names a person behind an application's API key.
const endUserAttribute = "end_user"

// ownAttributes identify the customer or select prices, so a caller must not state them.
var ownAttributes = []string{
	"user", "tenant", "tier", "api_key", "ip", "upstream", "route", "route_path", "route_local", "method", "model",
	"service_tier",
}

var attributeName = regexp.MustCompile(`^[\pL\d_.-]+$`)

// AttributeHeaders maps attributes to the headers in which any caller may state them.
type AttributeHeaders map[string]string

// ParseAttributeHeaders parses items of the form ATTRIBUTE=HEADER.
func ParseAttributeHeaders(items []string, identity IdentityHeaders) (AttributeHeaders, error) {
	all := make(AttributeHeaders)
	for _, item := range items {
		name, header, _ := strings.Cut(item, "=")
		header = http.CanonicalHeaderKey(header)
		switch {
		case !attributeName.MatchString(name), !httpguts.ValidHeaderFieldName(header):
			return nil, fmt.Errorf("got %q, want ATTRIBUTE=HEADER, such as end_user=X-End-User", item)
		case slices.Contains(ownAttributes, strings.ToLower(name)):
			return nil, fmt.Errorf("callers must not choose %s: use another attribute, such as end_user", name)
		case all[name] != "":
			return nil, fmt.Errorf("%s is given twice: want one header for each attribute", name)
		case slices.Contains(keyHeaders, header):
			return nil, fmt.Errorf("%s carries the keys of SDKs: name another header", header)
		case header == identity.User, header == identity.Tenant:
			return nil, fmt.Errorf("%s would also replace the API key: remove it from --llm-identity-header", header)
		}
		all[name] = header
	}
	return all, nil
}

// isVerified reports whether the policies identify customers by an attribute.
func isVerified(name string, set *policy.Set) bool {
	if keys := set.APIKeys(); keys != nil && keys.Attribute == name {
		return true
	}
	return set.CustomerAttribute() == name
}

// read returns the attributes that a request states, or nil.
func (h AttributeHeaders) read(header http.Header, set *policy.Set) (stated map[string]string, denied *refusal) {
	for name, field := range h {
		if len(header[field]) > 1 {
			return nil, badRequest("The header " + field + " is repeated. Send it once.")
		}
		value := header.Get(field)
		if value == "" || isVerified(name, set) {
			continue
		}
		if stated == nil {
			stated = make(map[string]string, len(h))
		}
		stated[name] = value
	}
	return stated, nil
}

// sharesEndUsers reports whether some policy counts by end user alone. A file with api_keys is refused for
// that, but customers may also have JWTs or identity headers.
func sharesEndUsers(set *policy.Set) bool {
	return !isVerified(endUserAttribute, set) && len(set.SharingEndUsers()) > 0
}

// endUserPrefix keeps the end users of one customer apart from those of all others.
func (c *customer) endUserPrefix() string {
	if name := cmp.Or(c.owner.Tenant, c.owner.User); name != "" {
		return url.PathEscape(name) + "/"
	}
	return fmt.Sprintf("%x/", xxhash.Sum64String(c.objectOwner()))
}
