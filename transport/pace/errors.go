package pace

import (
	"errors"
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// ErrLimited is wrapped by the *LimitedError of a request that was not sent because it would have
// had to wait too long.
var ErrLimited = errors.New("rate limited, and not sent")

// A LimitedError explains why a request was not sent.
type LimitedError struct {
	// Decision comes from Options.Limiter, and is a denial or a pacer's delay that is too long. If
	// ByServer is set, only RetryAfter is filled in.
	Decision policy.Decision
	// ByServer reports that the server requested the wait, in response to an earlier request.
	ByServer bool
}

// Error names the limit and the time to wait.
func (e *LimitedError) Error() string {
	cause := fmt.Sprintf("limit %q of policy %q", e.Decision.LimitName, e.Decision.Policy)
	if e.ByServer || e.Decision.Refusal == policy.Paused {
		cause = "the server has asked to wait"
	}
	if e.Decision.Never {
		return fmt.Sprintf("%v: %s does not cover it, and waiting does not help", ErrLimited, cause)
	}
	return fmt.Sprintf("%v: %s: retry in %v", ErrLimited, cause, e.Decision.RetryAfter)
}

// Unwrap returns ErrLimited.
func (e *LimitedError) Unwrap() error { return ErrLimited }

// GRPCStatus returns RESOURCE_EXHAUSTED, with google.rpc.RetryInfo unless waiting cannot help. To a
// gRPC caller, a local denial thus looks like one from the server.
func (e *LimitedError) GRPCStatus() *status.Status {
	st := status.New(codes.ResourceExhausted, e.Error())
	if e.Decision.Never {
		return st
	}
	full, err := st.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(e.Decision.RetryAfter)})
	if err != nil {
		return st
	}
	return full
}
