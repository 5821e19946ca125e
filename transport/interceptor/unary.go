package interceptor

import (
	"context"

	"google.golang.org/grpc"
)

// Unary returns an interceptor that checks each unary call with lim. A call that is denied, or that
// ends while it waits for its turn, does not reach its handler. See Deny for the error that the
// caller gets.
//
// A decided call gets the metadata ratelimit-limit, ratelimit-remaining, ratelimit-reset (in
// seconds, rounded up) and ratelimit-policy, and "x-ratelimit-shadow: denied" if a limit in shadow
// mode would have denied it. The metadata normally goes into the response header. It goes into the
// trailer if the handler calls grpc.SendHeader, or if the call fails, because gRPC clients never
// retry a call once they have a header. A denial also has the trailer grpc-retry-pushback-ms, for
// gRPC's retries.
//
// Chained interceptors report the tightest of their limits. A bucket that an outer one has charged
// for the call is not charged the same cost again, so installing an interceptor twice counts once.
//
// Under a concurrency limit (in_flight), the call holds a slot until its handler returns, and its
// context is cancelled if the slot is lost.
//
// Unary panics if Options.InFlight is set and lim does not support reservations.
func Unary(lim Checker, opt Options) grpc.UnaryServerInterceptor {
	l := newLimiter(lim, opt)
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (resp any, err error) {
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
			resp, err = next(ctx, req)
			return false, err
		})
		return resp, err
	}
}
