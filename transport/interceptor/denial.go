package interceptor

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
)

// defaultRetryDelay is used if a denial has no RetryAfter.
const defaultRetryDelay = time.Second

// Deny returns the status error for a denial: RESOURCE_EXHAUSTED with these details.
//
//   - google.rpc.RetryInfo holds the time until a retry can succeed, or one second if the decision
//     does not say. It is omitted if waiting cannot help.
//   - google.rpc.QuotaFailure names the policy and the limit, but nothing about the caller.
//   - google.rpc.RequestInfo holds the ID of the denial, if it has one.
//
// An invalid API key is UNAUTHENTICATED instead, and a suspended customer PERMISSION_DENIED. If the
// limiter was unreachable or the backend is being protected, the caller is not at fault,
// and the code is UNAVAILABLE.
func Deny(d policy.Decision) error {
	if headers.IsUnavailable(d.Refusal) {
		return statusError(d.Denial, status.New(codes.Unavailable, headers.Reason(d.Refusal)), retryInfo(d))
	}
	if d.DecidedBy == policy.Timeout {
		st := status.New(codes.Unavailable, "the rate limit cannot be checked right now")
		return statusError(d.Denial, st, retryInfo(d))
	}
	if d.DecidedBy == policy.InvalidAPIKey {
		return statusError(d.Denial, status.New(codes.Unauthenticated, "the call has no valid API key"))
	}
	if d.DecidedBy == policy.Suspended {
		return statusError(d.Denial, status.New(codes.PermissionDenied, "the account is suspended"))
	}
	if d.DecidedBy == policy.Blocked {
		return statusError(d.Denial, status.New(codes.ResourceExhausted, "calls from this address are blocked"), retryInfo(d))
	}
	limit := "rate limit of policy " + strconv.Quote(d.Policy)
	if d.LimitName != "" {
		limit = "rate limit " + strconv.Quote(d.LimitName) + " of policy " + strconv.Quote(d.Policy)
	}
	if shown := policy.ShownLimitName(d.Policy, d.LimitName); shown != d.LimitName {
		limit = "rate limit " + strconv.Quote(shown)
	}
	quota := &errdetails.QuotaFailure{Violations: []*errdetails.QuotaFailure_Violation{{
		Subject:     "policy:" + validUTF8(d.Policy),
		Description: limit + " is used up",
		QuotaId:     validUTF8(d.LimitName),
		QuotaValue:  d.Limit,
	}}}
	if d.Never {
		quota.Violations[0].Description = limit + " does not cover this call"
		st := status.New(codes.ResourceExhausted, limit+" does not cover this call, and waiting does not help")
		return statusError(d.Denial, st, quota)
	}
	retry := retryInfo(d)
	if reason := headers.Reason(d.Refusal); reason != "" {
		quota.Violations[0].Description = limit + ": " + reason
	}
	message := quota.Violations[0].Description + ": retry in " + retryDelay(&d).String()
	return statusError(d.Denial, status.New(codes.ResourceExhausted, message), retry, quota)
}

// never is the retryDelay of a denial for which waiting cannot help.
const never time.Duration = -1

// retryDelay returns the delay in the RetryInfo of Deny, or never if it has none.
func retryDelay(d *policy.Decision) time.Duration {
	switch {
	case d.Never && !headers.IsUnavailable(d.Refusal) && d.DecidedBy != policy.Timeout:
		return never
	case d.RetryAfter <= 0:
		return defaultRetryDelay
	}
	return d.RetryAfter
}

func retryInfo(d policy.Decision) *errdetails.RetryInfo {
	return &errdetails.RetryInfo{RetryDelay: durationpb.New(retryDelay(&d))}
}

// statusError adds the details and the denial's ID to st, and returns it as an error.
func statusError(id policy.DenialID, st *status.Status, details ...protoadapt.MessageV1) error {
	if text := id.String(); text != "" {
		details = append(details, &errdetails.RequestInfo{RequestId: text})
	}
	if full, err := st.WithDetails(details...); err == nil {
		st = full
	}
	return st.Err() // still a denial if the details could not be added
}

// validUTF8 makes s safe for a protobuf string.
func validUTF8(s string) string { return strings.ToValidUTF8(s, string(utf8.RuneError)) }
