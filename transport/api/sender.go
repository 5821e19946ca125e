package api

import (
	"maps"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// resolveSender rewrites req so that its attributes name its sender, because the API has no fields
// for User and Authenticated. It does not modify the caller's map.
//
// Any caller may send these attributes, so this gains no trust. Authenticated is never sent: it
// would let every holder of an access token bypass the verification of API keys.
func (c *Client) resolveSender(req *policy.Request) {
	// An embedded node verifies no API key for these requests, but a remote node does.
	skipsVerification := req.Authenticated || (req.User != nil && req.Attributes == nil)
	if skipsVerification && c.warnedOfSender.CompareAndSwap(false, true) {
		c.warnings.Warn("nodes do not trust Request.Authenticated or Request.User from a client: if the policies "+
			"have api_keys, only the API key sets the user, tenant and tier; send the key as an attribute, "+
			"or name the policy in the request and in api_keys.except", "policy", req.Policy)
	}
	if req.User == nil {
		return
	}
	attributes := make(map[string]string, len(req.Attributes)+len(senderAttributes))
	maps.Copy(attributes, req.Attributes)
	for _, name := range senderAttributes {
		if value := req.Attribute(name); value != attributes[name] {
			attributes[name] = value
		}
	}
	req.Attributes = attributes
	req.User = nil
}

// senderAttributes are the attributes that Request.User overrides.
var senderAttributes = [...]string{"user", "tenant", policy.TierAttribute}
