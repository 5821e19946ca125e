package interceptor

import (
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestDenialHasItsID(t *testing.T) {
	id := policy.DenialID{1, 2, 3, 4, 5}
	for _, by := range []policy.DecidedBy{policy.Owner, policy.Timeout, policy.InvalidAPIKey} {
		details := status.Convert(Deny(policy.Decision{DecidedBy: by, Denial: id})).Details()
		if info, _ := details[len(details)-1].(*errdetails.RequestInfo); info.GetRequestId() != id.String() {
			t.Errorf("%v: %v", by, details)
		}
	}
}
