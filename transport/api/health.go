package api

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

const (
	// envoyService is the service that package envoy registers.
	envoyService = "envoy.service.ratelimit.v3.RateLimitService"
	// envoyHealth is the health service name of Envoy's reference rate limit service, which
	// existing Envoy configurations check.
	envoyHealth = "ratelimit"
)

// RegisterHealth registers gRPC health v1 on s. It reports the health of the whole server (""), of
// the native API, and of every service already registered on s. If Envoy's rate limit service is
// registered, it also reports on "ratelimit", like the reference service. All report NOT_SERVING
// until Resume is called on the result, and again after Shutdown. The result is safe for concurrent
// use.
//
// Health must reflect only the node's own state: a failing peer or client must not take a node out
// of service.
func RegisterHealth(s grpc.ServiceRegistrar) *health.Server {
	names := []string{drosselv1.RateLimiter_ServiceDesc.ServiceName}
	if server, ok := s.(reflection.ServiceInfoProvider); ok {
		for name := range server.GetServiceInfo() {
			names = append(names, name)
			if name == envoyService {
				names = append(names, envoyHealth)
			}
		}
	}
	h := health.NewServer()
	for _, name := range names {
		h.SetServingStatus(name, grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	}
	h.Shutdown() // otherwise "" would report SERVING before Resume
	grpc_health_v1.RegisterHealthServer(s, h)
	return h
}

// RegisterReflection registers server reflection on s, so that tools such as grpcurl need no .proto
// file. Services that are registered later are listed too.
func RegisterReflection(s reflection.GRPCServer) { reflection.Register(s) }
