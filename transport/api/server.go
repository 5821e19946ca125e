package api

import (
	"context"
	"fmt"
	"log/slog"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/internal/backend"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
	"github.com/drossel-dev/drossel/transport/lending"
)

// maxBatch is the largest number of checks in one CheckBatch.
const maxBatch = 1000

// A Limiter decides the checks that the server receives. Its methods must be safe for concurrent
// use.
type Limiter interface {
	// Check decides one request. An error that wraps neither a sentinel of package policy nor a
	// context error is treated as an internal error.
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
	// CheckBatch decides the requests and returns one result for each, in the same order.
	CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result
}

// Register registers the RateLimiter service for lim on s. It must be called before s starts
// serving. Internal errors are logged to log, if it is non-nil, and callers see only the code
// INTERNAL.
//
// A Client's requests can wait in queues only if lim has a Policies method, as a node does.
func Register(s grpc.ServiceRegistrar, lim Limiter, log *slog.Logger) {
	RegisterLending(s, lim, nil, log)
}

// A server implements all services. Each function that registers one sets the fields that it needs.
type server struct {
	drosselv1.UnimplementedRateLimiterServer
	drosselv1.UnimplementedReservationsServer
	drosselv1.UnimplementedLimitsStoreServer
	drosselv1.UnimplementedLimitsListServer
	drosselv1.UnimplementedResetterServer
	drosselv1.UnimplementedPauserServer

	reservations door.Reservations
	store        LimitsStore
	resetter     door.Resetter
	pauser       door.Pauser

	lim     Limiter
	lender  lending.Lender // nil if leases are disabled
	name    string         // the lender's node name
	queues  door.Queues
	keyless undecided.Announcer
	backend backend.Capabilities
	log     *slog.Logger // may be nil
}

// Check implements drosselv1.RateLimiterServer.
func (s *server) Check(ctx context.Context, in *drosselv1.CheckRequest) (*drosselv1.Decision, error) {
	req, err := requestFromProto(in)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	d, err := s.lim.Check(ctx, req)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	return decisionToProto(d), nil
}

// CheckBatch implements drosselv1.RateLimiterServer. An invalid check gets an error result, and the
// valid ones go to the limiter in one batch.
func (s *server) CheckBatch(
	ctx context.Context, in *drosselv1.CheckBatchRequest,
) (*drosselv1.CheckBatchResponse, error) {
	checks := in.GetChecks()
	if len(checks) > maxBatch {
		return nil, status.Errorf(codes.InvalidArgument, "%d checks in one batch, want at most %d: send several batches",
			len(checks), maxBatch)
	}
	out := make([]*drosselv1.Result, len(checks))
	grants, err := s.serveLeases(ctx, in.GetLeases(), out)
	if err != nil {
		return nil, s.status(ctx, err)
	}
	reqs := make([]policy.Request, 0, len(checks))
	indexes := make([]int, 0, len(checks)) // index in out of each element of reqs
	for i, c := range checks {
		if out[i] != nil {
			continue
		}
		req, err := requestFromProto(c)
		if err != nil {
			out[i] = errorResult(err)
			continue
		}
		if c.GetCanReserve() && s.queues.NeedsSlot(&req) {
			out[i] = &drosselv1.Result{Result: &drosselv1.Result_Deferred{Deferred: &drosselv1.Deferred{NeedsReservation: true}}}
			continue
		}
		if in.GetDeferWaits() {
			if deferred := s.deferWait(&req); deferred != nil {
				out[i] = &drosselv1.Result{Result: &drosselv1.Result_Deferred{Deferred: deferred}}
				continue
			}
		}
		reqs = append(reqs, req)
		indexes = append(indexes, i)
	}
	var results []policy.Result
	if len(reqs) > 0 {
		results = s.lim.CheckBatch(ctx, reqs)
	}
	if len(results) != len(reqs) {
		err := fmt.Errorf("the limiter answered %d of %d checks", len(results), len(reqs))
		return nil, s.status(ctx, err)
	}
	var internalErrs []error
	for i, r := range results {
		if r.Err != nil {
			if door.Code(r.Err) == codes.Internal {
				internalErrs = append(internalErrs, r.Err)
			}
			out[indexes[i]] = errorResult(r.Err)
			continue
		}
		out[indexes[i]] = decisionResult(r.Decision)
	}
	if len(internalErrs) > 0 && s.log != nil { // log once per batch, however many checks failed
		s.log.ErrorContext(ctx, "checks failed; "+internalErrorAdvice, "items", len(internalErrs), "first", internalErrs[0])
	}
	readsRoute, readsIP := s.backend.ReadsAttributes()
	return &drosselv1.CheckBatchResponse{
		Results: out, Grants: grants, Node: s.name,
		Keyless: s.keyless.Pattern(s.backend.Policies()), IgnoresRoute: !readsRoute, IgnoresIp: !readsIP,
	}, nil
}

func decisionResult(d policy.Decision) *drosselv1.Result {
	return &drosselv1.Result{Result: &drosselv1.Result_Decision{Decision: decisionToProto(d)}}
}

// deferWait returns a Deferred response if req might have to wait in a queue. Otherwise it returns
// nil and clears req.MaxWait, so that req cannot block even if the policies change before it is
// decided.
func (s *server) deferWait(req *policy.Request) *drosselv1.Deferred {
	if longest := s.queues.LongestWait(req); longest > 0 && s.queues.Known() {
		return &drosselv1.Deferred{LongestWait: durationpb.New(longest)}
	}
	req.MaxWait = 0
	return nil
}

// internalErrorAdvice ends the log message about an internal error.
const internalErrorAdvice = "internal error on this node: run drossel doctor, and report a bug if it finds nothing"

// status converts err to a gRPC status error, and logs it if it is an internal error. It returns nil for nil.
// gRPC does not send the response beside an error.
func (s *server) status(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	s.logInternal(ctx, "check", err)
	return door.Status(err)
}

func (s *server) logInternal(ctx context.Context, what string, err error) {
	if door.Code(err) == codes.Internal && s.log != nil {
		s.log.ErrorContext(ctx, what+" failed; "+internalErrorAdvice, "err", err)
	}
}

// errorResult returns the result of a batch item that failed with err.
func errorResult(err error) *drosselv1.Result {
	return &drosselv1.Result{Result: &drosselv1.Result_Error{Error: errorToProto(err)}}
}

func errorToProto(err error) *drosselv1.Error {
	c := door.Code(err)
	return &drosselv1.Error{Code: int32(c), Message: door.Message(c, err), Reason: door.Reason(err)}
}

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
