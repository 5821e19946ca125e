package interceptor_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/interceptor"
)

// kinds make one call of each kind, and return its header, or the trailer of an error.
var kinds = map[string]func(*testing.T, *grpc.ClientConn) (metadata.MD, error){
	"unary": func(t *testing.T, c *grpc.ClientConn) (metadata.MD, error) { return call(t, c, "a") },
	"stream": func(t *testing.T, c *grpc.ClientConn) (metadata.MD, error) {
		_, md, err := exchange(t, c, "a", 1)
		return md, err
	},
}

// flaky fails its first call.
type flaky struct {
	service
	calls *atomic.Int32
}

func (f flaky) UnaryCall(ctx context.Context, in *grpc_testing.SimpleRequest) (*grpc_testing.SimpleResponse, error) {
	if f.calls.Add(1) == 1 {
		return nil, status.Error(codes.Unavailable, "once")
	}
	return f.service.UnaryCall(ctx, in)
}

func (f flaky) FullDuplexCall(stream grpc_testing.TestService_FullDuplexCallServer) error {
	if f.calls.Add(1) == 1 {
		return status.Error(codes.Unavailable, "once")
	}
	return f.service.FullDuplexCall(stream)
}

func TestClientsStillRetry(t *testing.T) {
	retries := grpc.WithDefaultServiceConfig(`{"methodConfig": [{"name": [{}], "retryPolicy": {"maxAttempts": 2,
		"initialBackoff": "0.001s", "maxBackoff": "0.001s", "backoffMultiplier": 1,
		"retryableStatusCodes": ["RESOURCE_EXHAUSTED", "UNAVAILABLE"]}}]}`)
	for kind, call := range kinds {
		synctest.Test(t, func(t *testing.T) {
			n := limiter(t, "{version: 1, policies: {calls: {key: [api_key], limits: [{rate: 2/min}]}}}")
			c := serve(t, flaky{calls: new(atomic.Int32)}, n, byKey, retries)
			if md, err := call(t, c); err != nil || first(md, "ratelimit-remaining") != "0" {
				t.Errorf("%s whose handler fails once: %v, %v", kind, md, err)
			}
			begun := time.Now()
			if _, err := call(t, c); err != nil || time.Since(begun).Round(time.Second) != 30*time.Second {
				t.Errorf("%s that is denied for 30 s: %v after %v", kind, err, time.Since(begun))
			}
		})
	}
}

// eager sends its header past the interceptor.
type eager struct{ service }

func (e eager) UnaryCall(ctx context.Context, _ *grpc_testing.SimpleRequest) (*grpc_testing.SimpleResponse, error) {
	return new(grpc_testing.SimpleResponse), grpc.SendHeader(ctx, nil)
}

func TestMetadataAfterSendHeader(t *testing.T) {
	c := serve(t, eager{}, limiter(t, "{version: 1, policies: {calls: {key: [api_key], limits: [{rate: 2/h}]}}}"), byKey)
	var trailer metadata.MD
	ctx := metadata.AppendToOutgoingContext(t.Context(), "x-api-key", "a")
	_, err := grpc_testing.NewTestServiceClient(c).UnaryCall(ctx, new(grpc_testing.SimpleRequest), grpc.Trailer(&trailer))
	if err != nil || first(trailer, "ratelimit-remaining") != "1" {
		t.Errorf("%v, trailer %v", err, trailer)
	}
}

// chained serves behind the interceptors of some policies. Equal names are the same interceptor,
// unless one ends in an apostrophe.
func chained(t *testing.T, lim interceptor.Checker, policies ...string) *grpc.ClientConn {
	made := map[string][]grpc.ServerOption{}
	var all []grpc.ServerOption
	for _, name := range policies {
		if opt := (interceptor.Options{Policy: strings.TrimSuffix(name, "'"), Key: byKey.Key}); made[name] == nil {
			made[name] = []grpc.ServerOption{
				grpc.ChainUnaryInterceptor(interceptor.Unary(lim, opt)), grpc.ChainStreamInterceptor(interceptor.Stream(lim, opt)),
			}
		}
		all = append(all, made[name]...)
	}
	return connect(t, service{}, grpc.NewServer(all...))
}

func TestChainReportsTightestLimitOnce(t *testing.T) {
	const policies = `{version: 1, policies: {wide: {key: [api_key], limits: [{rate: 100/h}]},
		tight: {key: [api_key], limits: [{rate: 2/h}, {in_flight: 1}]}}}`
	for kind, call := range kinds {
		for _, chain := range [][]string{
			{"wide", "tight"}, {"tight", "wide"}, {"tight", "tight", "tight"}, {"tight", "wide", "tight"}, {"tight", "tight'"},
		} {
			synctest.Test(t, func(t *testing.T) {
				c := chained(t, limiter(t, policies), chain...)
				for i, want := range []codes.Code{codes.OK, codes.OK, codes.ResourceExhausted} {
					md, err := call(t, c)
					if limits := md.Get("ratelimit-limit"); status.Code(err) != want || len(limits) != 1 || limits[0] == "100" {
						t.Errorf("%s through %q, call %d: %v, %v", kind, chain, i, err, md)
					}
					synctest.Wait()
				}
			})
		}
	}
}

// TestChainChargesMatchedPoliciesOnce puts an interceptor for all matching policies inside one that names one of them.
func TestChainChargesMatchedPoliciesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := limiter(t, `{version: 1, policies: {a: {key: [route], limits: [{rate: 9/h}, {in_flight: 1}]},
			b: {key: [route], limits: [{rate: 9/h}, {in_flight: 1}]}, c: {key: [route], limits: [{rate: 9/h}, {in_flight: 1}]}}}`)
		c := connect(t, service{}, grpc.NewServer(grpc.ChainUnaryInterceptor(
			interceptor.Unary(n, interceptor.Options{Policy: "a", Attributes: interceptor.Attributes}),
			interceptor.Unary(n, interceptor.Options{}))))
		for range 2 {
			if _, err := call(t, c, ""); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"a", "b", "c"} {
			d, err := n.Check(t.Context(), policy.Request{Policy: name, Key: grpc_testing.TestService_UnaryCall_FullMethodName})
			if err != nil || d.Remaining != 6 {
				t.Errorf("policy %s: %d of 9 left after three requests, %v", name, d.Remaining, err)
			}
		}
	})
}

// TestDispatchedCallsAreCharged has a handler make further calls under its own context.
func TestDispatchedCallsAreCharged(t *testing.T) {
	n := limiter(t, "{version: 1, policies: {calls: {key: [route], limits: [{rate: 3/h}]}}}")
	intercept, info, served := interceptor.Unary(n, interceptor.Options{}), &grpc.UnaryServerInfo{FullMethod: "/a.B/C"}, 0
	intercept(t.Context(), nil, info, func(ctx context.Context, _ any) (any, error) {
		for range 10 {
			intercept(ctx, nil, info, func(context.Context, any) (any, error) { served++; return nil, nil })
		}
		return nil, nil
	})
	if served != 3 {
		t.Errorf("%d calls served under a limit of 3", served)
	}
}
