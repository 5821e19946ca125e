package interceptor_test

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/transport/interceptor"
)

type contextStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s contextStream) Context() context.Context { return s.ctx }

func TestCountIfCountsOnlySelectedResults(t *testing.T) {
	opt := interceptor.Options{
		Policy:  "login",
		Key:     func(context.Context, string, metadata.MD) (string, error) { return "ann", nil },
		CountIf: func(err error) bool { return status.Code(err) == codes.Unauthenticated },
	}
	for _, kind := range []string{"unary", "stream"} {
		n := limiter(t, "{version: 1, policies: {login: {key: [user], limits: {requests: 3/day}}}}")
		unary, stream := interceptor.Unary(n, opt), interceptor.Stream(n, opt)
		run := func(handle func(hangUp func()) codes.Code) (code codes.Code) {
			defer func() {
				if recover() != nil {
					code = codes.Internal
				}
			}()
			ctx, hangUp := context.WithCancel(t.Context())
			defer hangUp()
			if kind == "stream" {
				return status.Code(stream(nil, contextStream{ctx: ctx}, &grpc.StreamServerInfo{FullMethod: "/a/B"},
					func(any, grpc.ServerStream) error { return status.Error(handle(hangUp), "") }))
			}
			_, err := unary(ctx, nil, &grpc.UnaryServerInfo{FullMethod: "/a/B"},
				func(context.Context, any) (any, error) { return nil, status.Error(handle(hangUp), "") })
			return status.Code(err)
		}
		succeed := func(func()) codes.Code { return codes.OK }
		got := []codes.Code{
			run(succeed), run(func(func()) codes.Code { return codes.NotFound }),
			run(func(func()) codes.Code { return codes.Unauthenticated }),
			run(func(func()) codes.Code { panic("broken") }),
			run(func(func()) codes.Code { return run(succeed) }), // the open attempt has the last token
			run(succeed),
			run(func(hangUp func()) codes.Code { hangUp(); return codes.Canceled }),
			run(succeed),
		}
		want := []codes.Code{
			codes.OK, codes.NotFound, codes.Unauthenticated, codes.Internal, codes.ResourceExhausted, codes.OK,
			codes.Canceled, codes.ResourceExhausted,
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", kind, got, want)
		}
	}
}
