package envoy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/headers"
)

// Limiter decides the descriptors of one request together. It is called from many goroutines at once, with the context of the call.
type Limiter interface {
	// CheckTogether returns as many results, in the same order. Each says what its own limits say; the whole is admitted if all are
	// allowed, and only then anything is charged. A request with Refund gives back, and is always allowed. All requests have NoWait and
	// SkipMissing, and a MaxWait within Envoy's timeout.
	// If one result has an error, nothing was charged. The error wraps one of the sentinels of package policy or of the context; any other is taken for a fault of
	// the server.
	CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result
}

// Options say how answers show. The zero Options are ready for use.
type Options struct {
	// Headers are the styles in which response_headers_to_add tells the client of the limits, such that headers.Validate has nothing
	// against them; Retry-After is added to every denial that waiting helps against. Default (nil): headers.Default. An empty slice that
	// is not nil is none but Retry-After. Envoy has fields of its own (enable_x_ratelimit_headers), which contradict some styles.
	Headers []headers.Style
	// Logger gets faults of the server, at level Error, and at most once a minute a request that is wrong, at level Warn. Default: they are
	// dropped.
	Logger *slog.Logger
}

// Service is the rate limit service of one limiter. Its methods are safe for concurrent use.
type Service struct {
	rls.UnimplementedRateLimitServiceServer
	lim    Limiter
	opt    Options
	queues door.Queues
	counts counts
	told   atomic.Int64 // when a request that is wrong was logged last, in Unix time
}

// New returns the service of lim, for who does not want it registered. It panics if headers.Validate has something against Options.Headers.
func New(lim Limiter, opt Options) *Service {
	if err := headers.Validate(opt.Headers); err != nil {
		panic(fmt.Errorf("envoy: Options.Headers: %w", err))
	}
	if opt.Headers == nil {
		opt.Headers = headers.Default()
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	return &Service{lim: lim, opt: opt, queues: door.QueuesOf(lim)}
}

// Register serves envoy.service.ratelimit.v3.RateLimitService of lim on s, and returns what is served. Call it before s serves. It
// panics like New.
func Register(s grpc.ServiceRegistrar, lim Limiter, opt Options) *Service {
	service := New(lim, opt)
	rls.RegisterRateLimitServiceServer(door.AnyText(s), service)
	return service
}

// ShouldRateLimit serves the call of that name (envoy/service/ratelimit/v3/rls.proto). The answer has a status for each descriptor, in
// their order, and is OVER_LIMIT if one of them is, unless that gives back. It blocks as long as the limiter does.
//
// An error is a gRPC status and never of code UNKNOWN, nor is the answer's code, by which Envoy would let the request pass however it
// is told to fail: INVALID_ARGUMENT for a request that is wrong, UNAVAILABLE, CANCELED, DEADLINE_EXCEEDED, and INTERNAL for a fault, of
// which the caller is told no more. If one descriptor is wrong, the others are decided and charged without it: a denial is answered, and else
// the error, so that Envoy does with the request what it is told to do after a failure. After other errors nothing was charged.
func (s *Service) ShouldRateLimit(ctx context.Context, in *rls.RateLimitRequest) (*rls.RateLimitResponse, error) {
	s.counts.requests.Add(1)
	a, err := requests(in)
	if n := len(in.GetDescriptors()); n > MaxDescriptors {
		return s.denyOversized(ctx, n), nil
	}
	a, ds, undecided := s.decide(ctx, a)
	if err = cmp.Or(err, undecided); err != nil && !a.denied(ds) {
		return nil, s.fail(ctx, err)
	}
	out := new(rls.RateLimitResponse)
	out.Statuses, out.OverallCode = statuses(len(in.GetDescriptors()), a, ds)
	denied := out.OverallCode == rls.RateLimitResponse_OVER_LIMIT
	out.ResponseHeadersToAdd = fields(s.opt.Headers, time.Now, denied, ds)
	out.DynamicMetadata = metadata(in.GetDomain(), a, ds)
	s.counts.add(denied, ds)
	return out, nil
}

// decide asks the limiter, and again without a request that it finds wrong. It returns what was decided, or an error unless that denies.
func (s *Service) decide(ctx context.Context, a asked) (asked, []policy.Decision, error) {
	ds, wrong, err := s.ask(ctx, a.reqs)
	if errors.Is(err, policy.ErrInvalid) && len(a.reqs) > 1 {
		if rest, others, _ := s.decide(ctx, a.without(wrong)); rest.denied(others) {
			return rest, others, nil
		}
	}
	return a, ds, err
}

// ask asks the limiter, unless there is nothing to ask. An error is about request wrong, if it is about one.
func (s *Service) ask(ctx context.Context, reqs []policy.Request) (ds []policy.Decision, wrong int, err error) {
	if len(reqs) == 0 {
		return nil, 0, nil
	}
	s.allowWaiting(ctx, reqs)
	results := s.lim.CheckTogether(ctx, reqs)
	if len(results) != len(reqs) {
		return nil, 0, fmt.Errorf("the limiter answered %d of %d descriptors", len(results), len(reqs))
	}
	for i, r := range results { // the errors of the others wrap that of the one that is wrong
		if r.Err != nil && (err == nil || errors.Is(err, r.Err)) {
			wrong, err = i, r.Err
		}
	}
	if err != nil {
		return nil, wrong, err
	}
	ds = make([]policy.Decision, len(results))
	for i := range results {
		if ds[i] = results[i].Decision; ds[i].Wait() > 0 { // the limiter does not obey NoWait
			ds[i].Allowed = reqs[i].Refund
		}
	}
	return ds, 0, nil
}
