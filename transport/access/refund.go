package access

import (
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/backend"
)

// errRefundByID is not door.ErrForbidden, which Go clients take for an outage.
var errRefundByID = fmt.Errorf("%w: nothing was refunded, because API keys are required: send the API key of the check, "+
	"or call POST /v1/customers/ID/refund with the role customers", policy.ErrInvalid)

// refundsByID reports whether req is a refund without a required API key. A node applies those for its own
// process, but the role Check must not give credits to a customer whose key it does not have.
func (l limiter) refundsByID(req policy.Request) bool {
	if !req.Refund || req.Key == "" && req.Parts == nil {
		return false
	}
	set := backend.Of(l.rates).Policies()
	if _, unknown := set.Policy(req.Policy); unknown != nil && req.Limit != nil { // no policy replaces it
		return false
	}
	keys := set.APIKeys()
	return keys.Denies(policy.KeyMissing) && keys.Verifies(&req) && req.Attributes[keys.Attribute] == "" && !set.WaivesKey(&req)
}
