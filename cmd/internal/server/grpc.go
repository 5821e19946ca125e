package server

import (
	"context"
	"slices"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/envoy"
)

// These constants bound the resources that a gRPC client can hold. Messages are limited to 4 MiB by
// gRPC's default.
const (
	// maxStreams is the number of concurrent calls on a connection. Further calls wait at the client.
	maxStreams = 1000
	// The flow control windows are static, because to adapt them gRPC sends a ping with nearly every
	// call. A larger message widens its own window.
	streamWindow, connectionWindow = 64 << 10, 4 << 20
	// maxHeaderBytes bounds the metadata of a call.
	maxHeaderBytes = 64 << 10
	// handshakeTimeout is how long a new connection may take to complete its handshake.
	handshakeTimeout = 5 * time.Second
	// A client is pinged after being idle for pingInterval, and dropped unless it answers within
	// pingTimeout.
	pingInterval, pingTimeout = time.Minute, 20 * time.Second
	// Connections are drained after maxAge, so that clients discover new nodes and a call that never
	// sends its request cannot hold resources forever. Calls in flight get maxAgeGrace, which is
	// longer than any wait in a queue.
	maxAge, maxAgeGrace = 30 * time.Minute, policy.AnyWait + 30*time.Second
	// requestTimeout is how long the request message of a call may take to arrive.
	requestTimeout = 15 * time.Second
)

// streamWorkers is the number of goroutines that are reused between calls, to keep their stacks:
// growing a new stack takes a tenth of a call's time. If all are busy, a call gets its own
// goroutine.
const streamWorkers = 32

// newGRPCServer returns a gRPC server that authenticates its callers with hook.
func (o *Options) newGRPCServer(ls *listeners, hook door.Authenticate) *grpc.Server {
	forEnvoy := grpc.ChainUnaryInterceptor(ls.refuseEnvoyUntilStarted, denyRefusedEnvoy)
	options := slices.Concat(receiveTimeout(requestTimeout), []grpc.ServerOption{forEnvoy},
		door.Options(hook), connectionLimits(maxAge, maxAgeGrace))
	if o.access.tls.certs != nil {
		options = append(options, grpc.Creds(listenerCredentials{}))
	}
	return grpc.NewServer(append(options, grpc.NumStreamWorkers(streamWorkers))...)
}

// denyRefusedEnvoy answers with a denial if Envoy's access token is missing or wrong. It would fail open on an error.
func denyRefusedEnvoy(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	out, err := next(ctx, req)
	isRefused := status.Code(err) == codes.Unauthenticated || status.Code(err) == codes.PermissionDenied
	if !isRefused || info.FullMethod != rls.RateLimitService_ShouldRateLimit_FullMethodName {
		return out, err
	}
	return &rls.RateLimitResponse{
		OverallCode: rls.RateLimitResponse_OVER_LIMIT,
		RawBody:     []byte("the rate limiter does not accept the gateway's access token: see the node's log\n"),
	}, nil
}

// setUpGRPC creates the server for --grpc.
func (o *Options) setUpGRPC(ls *listeners, n *node.Node) {
	ls.grpc = o.newGRPCServer(ls, ls.traces.Hook(ls.shares.hook(ls.gateways.Hook(o.access.hook(ls.grpcAddr)))))
	counted := ls.gateways.GRPC(ls.grpc)
	if l := ls.listener(door.GRPC, n); l != nil {
		api.RegisterLending(counted, l, access.Lender(n), o.node.Logger)
		api.RegisterPauser(counted, access.Changes{Node: n}, o.node.Logger)
		api.RegisterReservations(counted, l, o.node.Logger)
	}
	api.RegisterLimits(ls.grpc, n, o.node.Logger)
	api.RegisterResetter(ls.grpc, access.Changes{Node: n}, o.node.Logger)
	if l := ls.listener(door.Envoy, n); l != nil {
		service := envoy.New(l, envoy.Options{
			Headers: ls.envoyStyles, Logger: o.node.Logger, FailOpen: o.auth.fail == "open",
			HasLegacyData: n.HasLegacyData,
		})
		ls.gateways.RegisterEnvoy(ls.envoyOld.wrap(ls.grpc), service)
	}
	ls.health = append(ls.health, api.RegisterHealth(ls.grpc))
	api.RegisterReflection(ls.grpc)
}

// setUpAdminGRPC creates the gRPC server for --admin, which manages per-key overrides and resets keys.
func (o *Options) setUpAdminGRPC(ls *listeners, n *node.Node) {
	ls.adminGRPC = o.newGRPCServer(ls, o.access.adminHook(ls.adminAddr))
	api.RegisterLimits(ls.adminGRPC, n, o.node.Logger)
	api.RegisterResetter(ls.adminGRPC, access.Changes{Node: n}, o.node.Logger)
	ls.health = append(ls.health, api.RegisterHealth(ls.adminGRPC))
	api.RegisterReflection(ls.adminGRPC)
}

// connectionLimits returns the options that bound a client's resources. A connection is drained
// after age, and closed after a further grace.
func connectionLimits(age, grace time.Duration) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxConcurrentStreams(maxStreams), grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			Time: pingInterval, Timeout: pingTimeout, MaxConnectionAge: age, MaxConnectionAgeGrace: grace,
		}),
		api.AllowPings(),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connectionWindow),
	}
}

// receiveTimerKey is the context key of the *time.Timer that cancels a call whose request is late.
type receiveTimerKey struct{}

// receiveTimeout returns options that cancel a call whose request message has not arrived in time.
// Otherwise gRPC waits forever, with the partial message in memory. These interceptors must come
// first.
func receiveTimeout(timeout time.Duration) []grpc.ServerOption {
	arrived := func(ctx context.Context) {
		if t, ok := ctx.Value(receiveTimerKey{}).(*time.Timer); ok {
			t.Stop()
		}
	}
	return []grpc.ServerOption{
		grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) {
			ctx, cancel := context.WithCancel(ctx) // released with its parent when the call ends
			return context.WithValue(ctx, receiveTimerKey{}, time.AfterFunc(timeout, cancel)), nil
		}),
		grpc.ChainUnaryInterceptor(func(
			ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler,
		) (any, error) {
			arrived(ctx)
			return next(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(
			srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler,
		) error {
			arrived(s.Context()) // streams send incrementally, and are bounded by the connection age
			return next(srv, s)
		}),
	}
}
