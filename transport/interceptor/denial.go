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

// pause is when to come back where nobody has said when.
const pause = time.Second

// Deny returns the error that tells a caller of a denial: RESOURCE_EXHAUSTED with google.rpc.RetryInfo, which holds how long until a retry can
// succeed, and google.rpc.QuotaFailure, which names policy and limit and nothing of the caller. If no wait can help there is no RetryInfo. A
// denial for the API key of the call is UNAUTHENTICATED. One because nobody could be asked, or for the sake of the backend,
// is UNAVAILABLE, since the caller has done nothing wrong. Where the decision does not say how long to
// wait, it is a second. The ID of the denial, if it has one, is in a google.rpc.RequestInfo.
func Deny(d policy.Decision) error {
	if headers.IsUnavailable(d.Refusal) {
		return refusal(d.Denial, status.New(codes.Unavailable, headers.Reason(d.Refusal)), retryInfo(d))
	}
	if d.DecidedBy == policy.Timeout {
		return refusal(d.Denial, status.New(codes.Unavailable, "the rate limit cannot be looked up for now"), retryInfo(d))
	}
	if d.DecidedBy == policy.InvalidAPIKey {
		return refusal(d.Denial, status.New(codes.Unauthenticated, "the call has no valid API key"))
	}
	limit := "rate limit of policy " + strconv.Quote(d.Policy)
	if d.LimitName != "" {
		limit = "rate limit " + strconv.Quote(d.LimitName) + " of policy " + strconv.Quote(d.Policy)
	}
	quota := &errdetails.QuotaFailure{Violations: []*errdetails.QuotaFailure_Violation{{
		Subject:     "policy:" + text(d.Policy),
		Description: limit + " is used up",
		QuotaId:     text(d.LimitName),
		QuotaValue:  d.Limit,
	}}}
	if d.Never {
		quota.Violations[0].Description = limit + " does not cover this call"
		return refusal(d.Denial, status.New(codes.ResourceExhausted, limit+" does not cover this call, and waiting does not help"), quota)
	}
	retry := retryInfo(d)
	if reason := headers.Reason(d.Refusal); reason != "" {
		quota.Violations[0].Description = limit + ": " + reason
	}
	message := quota.Violations[0].Description + ": retry in " + retryDelay(&d).String()
	return refusal(d.Denial, status.New(codes.ResourceExhausted, message), retry, quota)
}

// never is the retryDelay of a denial that no wait can end.
const never time.Duration = -1

// retryDelay returns the delay in the RetryInfo of Deny, or never if it has none.
func retryDelay(d *policy.Decision) time.Duration {
	switch {
	case d.Never && !headers.IsUnavailable(d.Refusal) && d.DecidedBy != policy.Timeout:
		return never
	case d.RetryAfter <= 0:
		return pause
	}
	return d.RetryAfter
}

func retryInfo(d policy.Decision) *errdetails.RetryInfo {
	return &errdetails.RetryInfo{RetryDelay: durationpb.New(retryDelay(&d))}
}

// refusal returns a status with its details as an error.
func refusal(id policy.DenialID, st *status.Status, details ...protoadapt.MessageV1) error {
	if text := id.String(); text != "" {
		details = append(details, &errdetails.RequestInfo{RequestId: text})
	}
	if full, err := st.WithDetails(details...); err == nil {
		st = full
	}
	return st.Err() // without them it still says no
}

// text is a text as it may stand in a protobuf string.
func text(s string) string { return strings.ToValidUTF8(s, string(utf8.RuneError)) }
