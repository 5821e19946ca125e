package interceptor

import (
	"context"

	"google.golang.org/grpc"
)

// Unary returns an interceptor that asks lim before each unary call. A call that is denied, or ends while it waits for its turn, does not reach
// its handler; see Deny for what its caller is told.
//
// The header metadata of a call that was decided, served or denied, has ratelimit-limit, ratelimit-remaining and ratelimit-reset, in whole
// seconds from now, rounded up, and ratelimit-policy, of the limit that spoke; and x-ratelimit-shadow: denied if a limit in shadow mode would
// have denied. A denial has them in its trailer too, with grpc-retry-pushback-ms, which gRPC's own retries wait by.
//
// If a limit in flight (in_flight) counts the call, it has its place there until its handler returns. The context of the call ends if the place is lost before.
//
// It panics if Options.InFlight is set and lim can't make reservations.
func Unary(lim Checker, opt Options) grpc.UnaryServerInterceptor {
	l := newLimiter(lim, opt)
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (answer any, err error) {
		if l.opt.Skip(info.FullMethod) {
			return next(ctx, req)
		}
		call, err := l.admitCall(ctx, info.FullMethod, req)
		if err != nil {
			return nil, err
		}
		if call == nil {
			return next(ctx, req)
		}
		err = l.serve(ctx, call, func(ctx context.Context) (_ bool, err error) {
			answer, err = next(ctx, req)
			return false, err
		})
		return answer, err
	}
}
