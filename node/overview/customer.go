package overview

import (
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Customer is what a cluster knows about one customer.
type Customer struct {
	// ID is the customer's value of Attribute.
	ID        string `json:"id"`
	Attribute string `json:"attribute"`
	// HasRecord reports whether the customer has a record, with the following three fields.
	HasRecord  bool   `json:"has_record"`
	Tier       string `json:"tier,omitempty"`
	BillingDay int    `json:"billing_day,omitempty"`
	Suspended  bool   `json:"suspended,omitempty"`
	// Keys are the customer's API keys, newest first.
	Keys []policy.APIKey `json:"keys"`
	// Usage covers the policies that are keyed by the customer, or by the owners of their API keys.
	Usage     []KeyUsage         `json:"usage"`
	Overrides []CustomerOverride `json:"overrides"`
	// Denials are the latest denials, newest first.
	Denials []Reason `json:"denials"`
	// History has the last 31 days by day and model, for each policy that is metered by Attribute.
	History []UsageHistory `json:"history,omitempty"`
	// Notes describe what the view omits or assumes.
	Notes []string `json:"notes,omitempty"`
	// Spellings lists the known IDs that differ from ID at most in case and spaces. Only the HTTP API sets
	// it, on request.
	Spellings []string `json:"spellings,omitzero"`
}

// A CustomerOverride is a stored override of one of a customer's keys.
type CustomerOverride struct {
	Policy    string    `json:"policy"`
	Key       string    `json:"key"`
	Text      string    `json:"text"`
	ExpiresAt time.Time `json:"expires_at,omitzero"`
}
