package envoy

import (
	"math"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
)

// statuses returns one status per descriptor, and the overall code. A descriptor that was not
// checked is OK.
func statuses(
	descriptors int, checks checkSet, ds []policy.Decision,
) (all []*rls.RateLimitResponse_DescriptorStatus, overall rls.RateLimitResponse_Code) {
	all = make([]*rls.RateLimitResponse_DescriptorStatus, descriptors)
	overall = rls.RateLimitResponse_OK
	messages := make([]statusMessages, len(ds))
	for i := range ds {
		s := messages[i].fill(&ds[i], checks.reqs[i].Limit != nil)
		if checks.reqs[i].Refund { // a refund is never denied
			s.Code = rls.RateLimitResponse_OK
		}
		if s.Code == rls.RateLimitResponse_OVER_LIMIT {
			overall = s.Code
		}
		all[checks.indexes[i]] = s
	}
	for i, s := range all {
		if s == nil {
			all[i] = &rls.RateLimitResponse_DescriptorStatus{Code: rls.RateLimitResponse_OK}
		}
	}
	return all, overall
}

// statusMessages holds the messages of one status, so that they take one allocation.
type statusMessages struct {
	status rls.RateLimitResponse_DescriptorStatus
	limit  rls.RateLimitResponse_RateLimit
	reset  durationpb.Duration
}

// fill returns the status for decision d. hasOverride reports whether the descriptor had a limit
// override.
func (m *statusMessages) fill(d *policy.Decision, hasOverride bool) *rls.RateLimitResponse_DescriptorStatus {
	s := &m.status
	s.Code = rls.RateLimitResponse_OVER_LIMIT
	if d.Allowed {
		s.Code = rls.RateLimitResponse_OK
	}
	switch {
	case d.DecidedBy == policy.Exempt:
		s.LimitRemaining = math.MaxUint32
	case d.LimitName != "":
		unit, multiplier := unitOf(d.Window)
		if multiplier != nil && !hasOverride {
			// An Envoy that does not know unit_multiplier would announce 5 per 30 s as 5 per
			// second. Without a unit it announces no window. Only an Envoy that sent the field is
			// sure to know it.
			unit, multiplier = rls.RateLimitResponse_RateLimit_UNKNOWN, nil
		}
		m.limit.Name, m.limit.RequestsPerUnit = d.LimitName, clampUint32(d.Limit)
		m.limit.Unit, m.limit.UnitMultiplier = unit, multiplier
		m.reset.Seconds = ceilSeconds(untilReset(d))
		s.CurrentLimit = &m.limit
		s.LimitRemaining = clampUint32(d.Remaining)
		s.DurationUntilReset = &m.reset
	}
	return s
}

// untilReset returns how long until a request can succeed if none can now, and otherwise how long
// until the limit is full, as in the HTTP headers.
func untilReset(d *policy.Decision) time.Duration {
	switch {
	case !d.Allowed && !d.Never:
		return d.RetryAfter
	case d.Remaining == 0:
		return d.MoreAfter()
	}
	return d.ResetAfter
}

// ceilSeconds rounds d up to seconds. Envoy truncates fractions, which would make clients retry too
// early.
func ceilSeconds(d time.Duration) int64 {
	n := int64(d / time.Second)
	if d%time.Second > 0 {
		n++
	}
	return n
}

func clampUint32(n int64) uint32 { return uint32(min(max(n, 0), math.MaxUint32)) }

// responseHeaders returns the headers that the gateway adds to its response to the client.
func responseHeaders(styles []headers.Style, now func() time.Time, denied bool, ds []policy.Decision) []*core.HeaderValue {
	var buf [8]headers.Field
	set := buf[:0]
	if len(styles) > 0 {
		set = append(set, headers.Fields(styles, now(), ds...)...)
	}
	if denied {
		retry, id := headers.DenialValues(ds...)
		for _, f := range []headers.Field{{Name: "Retry-After", Value: retry}, {Name: headers.DenialField, Value: id}} {
			if f.Value != "" {
				set = append(set, f)
			}
		}
	}
	if len(set) == 0 {
		return nil
	}
	all, messages := make([]*core.HeaderValue, len(set)), make([]core.HeaderValue, len(set))
	for i, f := range set {
		all[i] = &messages[i]
		all[i].Key, all[i].Value = f.Name, f.Value
	}
	return all
}
