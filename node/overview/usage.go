package overview

import (
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// KeyUsage is how much one key has used of each of its limits. Limits is empty if none is enforced.
type KeyUsage struct {
	Policy string       `json:"policy"`
	Key    string       `json:"key"`
	Limits []LimitUsage `json:"limits"`
	// Source says in words whether the code, a policy or an override decides. It is empty unless a limit in code has
	// the name.
	Source string `json:"source,omitempty"`
	// ShadowLimits are the limits in shadow mode, which count but never deny.
	ShadowLimits []LimitUsage `json:"shadow_limits,omitempty"`
	// Assumptions says what the report had to assume because the query lacks an attribute, such as the
	// tier. The key's requests may get other limits than those shown.
	Assumptions []string `json:"assumptions,omitempty"`
	// Warnings tells operators of top-ups under a former name of the credit limit, and how to move them.
	Warnings []string `json:"warnings,omitempty"`
	// OverrideExpiresAt is when these limits end, if they come from a temporary override.
	OverrideExpiresAt time.Time `json:"override_expires_at,omitzero"`
	// BannedUntil is when the key's ban ends. Until then its requests are denied, whatever remains.
	BannedUntil time.Time `json:"banned_until,omitzero"`
	// PausedUntil is when the key's pause ends.
	PausedUntil time.Time `json:"paused_until,omitzero"`
}

// LimitUsage is the state of one limit of a key.
type LimitUsage = policy.LimitUsage
