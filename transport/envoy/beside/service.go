package beside

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/drossel-dev/drossel/transport/envoy"
)

// Options say who answers Envoy, and what the other one may take. The zero Options are ready for use.
type Options struct {
	// DrosselAnswers has Envoy get the answers of Drossel. Default: those of the old service.
	DrosselAnswers bool
	// Deadline is how long the service that does not answer Envoy has for a call. Default: 1 s.
	Deadline time.Duration
	// MaxUnderWay is how many calls it may have under way. Default: 4096.
	MaxUnderWay int
	// Key returns the key that a policy has for a descriptor, as people may see it. The policy is NoPolicy if there is none for the descriptor. Default:
	// the keys of the entries, without their values, which may be secrets.
	Key func(policy, domain string, d *common.RateLimitDescriptor) string
	// Logger gets a warning when a call is not compared, once for each reason. Default: they are dropped.
	Logger *slog.Logger
}

// Service asks both services. Its methods are safe for concurrent use.
type Service struct {
	old    grpc.ClientConnInterface
	opt    Options
	room   chan struct{} // has an element for each call under way to the service that does not answer Envoy
	counts counts
	close  sync.Once
}

// New returns a service that asks the old one through a connection.
func New(old grpc.ClientConnInterface, opt Options) *Service {
	if opt.Deadline <= 0 {
		opt.Deadline = time.Second
	}
	if opt.MaxUnderWay <= 0 {
		opt.MaxUnderWay = 4096
	}
	if opt.Key == nil {
		opt.Key = entryKeys
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	return &Service{old: old, opt: opt, room: make(chan struct{}, opt.MaxUnderWay)}
}

// Close waits until what is under way has been compared, which takes the Deadline at most. Later calls are made to the service alone that answers
// Envoy. Stop the server first, and close the connection after it.
func (s *Service) Close() {
	s.close.Do(func() {
		for range cap(s.room) {
			s.room <- struct{}{}
		}
	})
}

// Over returns a registrar for r. The rate limit service that is registered with it is Drossel's, and r gets one that asks both.
func (s *Service) Over(r grpc.ServiceRegistrar) grpc.ServiceRegistrar { return over{r, s} }

type over struct {
	grpc.ServiceRegistrar
	service *Service
}

// RegisterService implements grpc.ServiceRegistrar.
func (o over) RegisterService(desc *grpc.ServiceDesc, impl any) {
	both := *desc
	both.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		if "/"+desc.ServiceName+"/"+m.MethodName == rls.RateLimitService_ShouldRateLimit_FullMethodName {
			both.Methods[i].Handler = o.service.handler(m.Handler)
		}
	}
	o.ServiceRegistrar.RegisterService(&both, impl)
}

// handler returns a handler that asks the old service, and Drossel by its own handler.
func (s *Service) handler(drossel grpc.MethodHandler) grpc.MethodHandler {
	return func(server any, ctx context.Context, read func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
		in := new(emptypb.Empty) // it knows no field, and so keeps all as they came
		if err := read(in); err != nil {
			return nil, err
		}
		answer := func(ctx context.Context, _ any) (any, error) {
			return s.answer(ctx, &exchange{sent: in, handler: drossel, server: server})
		}
		if interceptor == nil {
			return answer(ctx, in)
		}
		return interceptor(ctx, in, &grpc.UnaryServerInfo{Server: server, FullMethod: rls.RateLimitService_ShouldRateLimit_FullMethodName}, answer)
	}
}

// errLoop is the answer to a call of this package itself.
var errLoop = status.Error(codes.FailedPrecondition, "the old rate limit service that Drossel asks is Drossel: give it the address of the old one")

// answer asks both services, and returns what the one says that answers Envoy.
func (s *Service) answer(ctx context.Context, e *exchange) (any, error) {
	if isOwnCall(ctx) {
		return nil, errLoop
	}
	first, second := s.askOld, s.askDrossel
	if s.opt.DrosselAnswers {
		first, second = second, first
	}
	select {
	case s.room <- struct{}{}:
	default:
		out, err := first(ctx, e)
		e.missed = tooMany
		s.compare(e)
		return out, err
	}
	answered := make(chan struct{})
	defer close(answered)
	go func() { // ends after the deadline and the answer; Close waits for it
		defer func() { <-s.room }()
		// A call that Envoy has given up counts too.
		ctx, cancel := context.WithTimeout(envoy.Detach(ctx), s.opt.Deadline)
		defer cancel()
		_, _ = second(ctx, e) // the exchange has it
		<-answered
		s.compare(e)
	}()
	return first(ctx, e)
}
