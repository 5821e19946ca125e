package interceptor

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// fail returns the default OnError. log may be nil.
func fail(closed bool, log *slog.Logger) func(context.Context, string, error) error {
	var failures, mistakes atomic.Uint64
	return func(ctx context.Context, method string, err error) error {
		if undecided.IsMisconfigured(err) {
			if n := mistakes.Add(1); n&(n-1) == 0 {
				loud := log
				if loud == nil {
					loud = slog.Default()
				}
				loud.ErrorContext(ctx, "calls are refused as INTERNAL: correct the Options of the rate limit interceptor, or the policies",
					"method", method, "err", err, "calls", n)
			}
			return status.Error(codes.Internal, "the server can't apply its rate limit: its log says why")
		}
		refused := errors.Is(err, ErrNoKey) || errors.Is(err, policy.ErrInvalid)
		if n := failures.Add(1); n&(n-1) == 0 && log != nil {
			log.WarnContext(ctx, "call not decided; "+
				"if the request is valid, check that the limiter runs and can be reached", "method", method, "err", err, "served", !refused && !closed, "failures", n)
		}
		switch {
		case errors.Is(err, ErrNoKey):
			return status.Error(codes.InvalidArgument, text(err.Error()))
		case refused:
			// The text of the error may quote the key, which the caller need not know to be his.
			return status.Error(codes.InvalidArgument, "the call lacks what its rate limit goes by, or has it in a wrong form")
		case closed:
			return Deny(policy.Decision{DecidedBy: policy.Timeout})
		}
		return nil
	}
}
