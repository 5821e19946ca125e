package interceptor

import (
	"context"

	"google.golang.org/grpc"
)

// Unary returns an interceptor that asks lim before each unary call. A call that is denied, or ends while it waits for its turn, does not reach
// its handler; see Deny for what its caller is told.
//
// A call that was decided gets the metadata ratelimit-limit, ratelimit-remaining, ratelimit-reset (in
// seconds, rounded up) and ratelimit-policy, and x-ratelimit-shadow: denied if a limit in shadow mode
// would have denied. It is in the header of a response. If the call ends with an error, it is in the
// trailer, because gRPC clients never retry a call once they have a header. It is there too if the handler
// calls grpc.SendHeader. A denial also has the trailer grpc-retry-pushback-ms, for gRPC's retries.
//
// Chained interceptors report the tightest of their limits. A bucket that an outer one has charged for
// the call is not charged the same cost again, so the same interceptor counts once.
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
		rpc := l.enter(ctx, info.FullMethod)
		if rpc.isRepeated() {
			return next(rpc, req)
		}
		defer func() { rpc.leave(err) }()
		held, err := l.admitCall(rpc, req)
		if err != nil {
			return nil, err
		}
		if held == nil {
			return next(rpc, req)
		}
		_, err = l.serve(rpc, held, func(ctx context.Context) (_ bool, err error) {
			answer, err = next(ctx, req)
			return false, err
		})
		return answer, err
	}
}
