package api

import (
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/review"
)

const dataDirAdvice = "which a restart of all nodes would lose: start each node with its own --data-dir DIR, " +
	"or with --data-dir none to accept that"

var errNoDataDir = invalid("this node has no data directory for API keys and customers, %s", dataDirAdvice)

// NeedsDataDir returns an error if set has state that a node without a data directory must not accept.
func NeedsDataDir(set *policy.Set, hasUsageDir bool) error {
	if reason := review.NeedsDisk(set, hasUsageDir); reason != "" {
		return policy.ErrorFromText(policy.ErrInvalidPolicy, reason+", "+dataDirAdvice)
	}
	return nil
}
