package envoy

import (
	"context"
	"slices"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/transport/door"
)

// warnInterval is the minimum time between warnings about invalid requests.
const warnInterval = time.Minute

// fail counts err, logs it if an operator needs to act, and returns the gRPC status for the caller.
func (s *Service) fail(ctx context.Context, err error) error {
	s.counts.errors.Add(1)
	c := door.Code(err)
	switch now := time.Now().UnixNano(); {
	case c == codes.Internal:
		s.opt.Logger.ErrorContext(ctx, "rate limit request from Envoy failed; "+
			"internal error on this node: run drossel doctor, and report a bug if it finds nothing", "err", err)
	case c == codes.InvalidArgument:
		if last := s.warnedAt.Load(); now-last >= int64(warnInterval) && s.warnedAt.CompareAndSwap(last, now) {
			s.opt.Logger.WarnContext(ctx, "invalid rate limit request from Envoy, which fails open unless "+
				"failure_mode_deny is set; correct Envoy's rate_limits or the policies; logged at most once a minute",
				"err", err)
		}
	}
	return status.Error(c, door.Message(c, err))
}

// denyOversized denies a request that has more than MaxDescriptors descriptors.
func (s *Service) denyOversized(ctx context.Context, descriptors int) *rls.RateLimitResponse {
	s.counts.add(true, nil)
	now, last := time.Now().UnixNano(), s.warnedAt.Load()
	if now-last >= int64(warnInterval) && s.warnedAt.CompareAndSwap(last, now) {
		s.opt.Logger.WarnContext(ctx, "denied a request from Envoy that has too many descriptors; "+
			"remove some of its rate_limits; logged at most once a minute",
			"descriptors", descriptors, "most", MaxDescriptors)
	}
	over := &rls.RateLimitResponse_DescriptorStatus{Code: rls.RateLimitResponse_OVER_LIMIT}
	return &rls.RateLimitResponse{
		OverallCode: over.Code,
		Statuses:    slices.Repeat([]*rls.RateLimitResponse_DescriptorStatus{over}, descriptors),
	}
}
