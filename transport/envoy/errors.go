package envoy

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/transport/door"
)

// tellEvery is how often a request that is wrong is logged.
const tellEvery = time.Minute

// fail counts an error, logs it if somebody has to do something about it, and returns what the caller is told.
func (s *Service) fail(ctx context.Context, err error) error {
	s.counts.errors.Add(1)
	c := door.Code(err)
	switch now := time.Now().UnixNano(); {
	case c == codes.Internal:
		s.opt.Logger.ErrorContext(ctx, "rate limit request of Envoy failed; "+
			"the fault is this node's: run drossel doctor, and report a bug if that finds nothing", "err", err)
	case c == codes.InvalidArgument:
		if last := s.told.Load(); now-last >= int64(tellEvery) && s.told.CompareAndSwap(last, now) {
			s.opt.Logger.WarnContext(ctx, "a rate limit request of Envoy is wrong, so it was not decided, and Envoy lets such requests pass unless "+
				"failure_mode_deny is set; others are not logged for a minute; correct the rate_limits of Envoy, or the policies", "err", err)
		}
	}
	return status.Error(c, door.Message(c, err))
}
