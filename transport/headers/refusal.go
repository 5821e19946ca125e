package headers

import (
	"github.com/drossel-dev/drossel/bucket/policy"
)

var reasons = map[policy.Refusal]string{
	policy.WaitTooLong:   "the wait would be too long",
	policy.QueueFull:     "too many requests are waiting",
	policy.KeptBack:      "the rest of the quota is kept for higher tiers",
	policy.BackendFull:   "the service is at its capacity",
	policy.BackendFails:  "the service is failing and needs time to recover",
	policy.BreakerByHand: "an operator has paused the service",
}

// Reason says a refusal in words for clients, as a clause in lower case. It is "" for NoRefusal, and for one of a later version.
func Reason(r policy.Refusal) string { return reasons[r] }

// IsUnavailable says whether a refusal is about the state of the backend, and not about how much the client has asked for.
func IsUnavailable(r policy.Refusal) bool {
	return r == policy.BackendFull || r == policy.BackendFails || r == policy.BreakerByHand
}
