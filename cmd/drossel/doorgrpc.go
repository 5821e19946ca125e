package main

import (
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/envoy"
)

// What a client of gRPC may hold. Messages are of 4 MiB at most, by gRPC's own default.
const (
	// maxStreams is how many calls one connection has at a time; more wait at the client.
	maxStreams = 1000
	// The windows of flow control are fixed, because to adapt them gRPC sends a ping with nearly every call. A larger message widens its own.
	streamWindow, connectionWindow = 64 << 10, 4 << 20
	// maxHeaderBytes bounds the metadata of a call.
	maxHeaderBytes = 64 << 10
	// shakeHands is how long a new connection may take to begin.
	shakeHands = 5 * time.Second
	// A client that says nothing for silent, and does not answer a ping within pingTimeout, has gone.
	silent, pingTimeout = time.Minute, 20 * time.Second
	// Connections are ended after maxAge, so that clients look for new nodes, and that a call which never sends its message holds nothing for
	// ever. Calls under way have grace, which outlasts any wait in a queue.
	maxAge, grace = 30 * time.Minute, policy.AnyWait + 30*time.Second
	// sendWithin is how long the message of a call may take.
	sendWithin = 15 * time.Second
)

// workers are goroutines that serve one call after the other, and keep their stacks: to grow one for each call costs a tenth of it. If all are
// busy, a call gets a goroutine of its own.
const workers = 32

// newGRPC makes a server of gRPC, whose callers pass a hook.
func (f *serveFlags) newGRPC(hook door.Authenticate) *grpc.Server {
	options := slices.Concat(arriving(sendWithin), door.Options(hook), bounds(maxAge, grace))
	if f.access.tls.from != nil {
		options = append(options, grpc.Creds(overTLS{}))
	}
	return grpc.NewServer(append(options, grpc.NumStreamWorkers(workers))...)
}

// openGRPC makes the server of --grpc.
func (f *serveFlags) openGRPC(d *doors, n *node.Node) {
	d.grpc = f.newGRPC(d.traces.Hook(d.shares.hook(f.access.hook(d.grpcAddr))))
	if lim := d.limiter(door.GRPC, n); lim != nil {
		api.RegisterLending(d.grpc, lim, access.Lender(n), f.node.Logger)
	}
	if r := d.reservations(door.GRPC, reserving(n), n); r != nil {
		api.RegisterReservations(d.grpc, reservationsWithPolicies{r, n}, f.node.Logger)
	}
	api.RegisterLimits(d.grpc, n, f.node.Logger)
	if lim := d.limiter(door.Envoy, n); lim != nil {
		envoy.Register(d.envoyOld.over(d.grpc), lim, envoy.Options{Headers: d.envoyStyles, Logger: f.node.Logger})
	}
	d.health = append(d.health, api.RegisterHealth(d.grpc))
	api.RegisterReflection(d.grpc)
}

// openAdminGRPC makes the server of gRPC at --admin, for limits of single keys.
func (f *serveFlags) openAdminGRPC(d *doors, n *node.Node) {
	d.adminGRPC = f.newGRPC(f.access.adminHook(d.adminAddr))
	api.RegisterLimits(d.adminGRPC, n, f.node.Logger)
	d.health = append(d.health, api.RegisterHealth(d.adminGRPC))
	api.RegisterReflection(d.adminGRPC)
}

// bounds are the options by which no client holds more than that, with connections that are ended after age and grace.
func bounds(age, grace time.Duration) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxConcurrentStreams(maxStreams), grpc.MaxHeaderListSize(maxHeaderBytes), grpc.ConnectionTimeout(shakeHands),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: silent, Timeout: pingTimeout, MaxConnectionAge: age, MaxConnectionAgeGrace: grace}),
		api.AllowPings(),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connectionWindow),
	}
}
