package interceptor

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// witness admits every reservation and denies every check. It notes what it is told.
type witness struct {
	door.Reservations
	asked     policy.Request
	failed    chan bool
	abandoned bool
}

func newWitness() *witness { return &witness{failed: make(chan bool, 1)} }

func (w *witness) Check(_ context.Context, req policy.Request) (policy.Decision, error) {
	w.asked = req
	return policy.Decision{Refusal: policy.BackendFull}, nil
}

func (w *witness) Reserve(context.Context, policy.ReserveRequest) (policy.Reservation, error) {
	return policy.Reservation{Decision: policy.Decision{Allowed: true}, ID: "r1"}, nil
}

func (w *witness) Begin(context.Context, string) (policy.Reservation, error) {
	return policy.Reservation{Decision: policy.Decision{Allowed: true}}, nil
}

func (w *witness) Settle(ctx context.Context, _ string, _ map[string]int64) (policy.Settlement, error) {
	w.abandoned = policy.IsAbandoned(ctx)
	w.failed <- policy.HasFailure(ctx)
	return policy.Settlement{}, nil
}

func TestBackendRefusal(t *testing.T) {
	lim := newWitness()
	_, err := Unary(lim, Options{})(t.Context(), nil, new(grpc.UnaryServerInfo), nil)
	if s := status.Convert(err); s.Code() != codes.Unavailable || len(s.Details()) != 1 || lim.asked.MaxWait != policy.AnyWait {
		t.Errorf("%v for %+v", err, lim.asked)
	}
	if err := Deny(policy.Decision{Refusal: policy.QueueFull}); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "are waiting") {
		t.Error(err)
	}
}

func TestUnaryFailures(t *testing.T) {
	for code, want := range map[codes.Code]bool{
		codes.OK: false, codes.InvalidArgument: false, codes.NotFound: false, codes.Unimplemented: false,
		codes.Unavailable: true, codes.DeadlineExceeded: true, codes.Internal: true, codes.ResourceExhausted: true,
	} {
		lim := newWitness()
		Unary(lim, Options{InFlight: true})(t.Context(), nil, new(grpc.UnaryServerInfo), func(context.Context, any) (any, error) { return nil, status.Error(code, "") })
		if got := <-lim.failed; got != want {
			t.Errorf("%v: failed is %v", code, got)
		}
	}
}

type openStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s openStream) Context() context.Context { return s.ctx }
func (openStream) SendMsg(any) error          { return nil }
func (openStream) RecvMsg(any) error          { return nil }

func TestStreamFailures(t *testing.T) {
	for steps, want := range map[string]bool{"": false, "send leave error": false, "denied": false, "leave": true, "send error": true, "panic": true} {
		lim := newWitness()
		ctx, leave := context.WithCancel(t.Context())
		handler := func(_ any, s grpc.ServerStream) (err error) {
			for step := range strings.FieldsSeq(steps) {
				switch step {
				case "send":
					err = s.SendMsg(nil)
				case "denied":
					err = s.RecvMsg(nil)
				case "leave":
					leave()
				case "error":
					err = errors.New("broken")
				default:
					panic(step)
				}
			}
			return err
		}
		func() {
			defer func() { _ = recover() }()
			Stream(lim, Options{InFlight: true, PerMessage: true})(nil, openStream{ctx: ctx}, new(grpc.StreamServerInfo), handler)
		}()
		leave()
		if got := <-lim.failed; got != want || lim.abandoned != strings.HasPrefix(steps, "leave") {
			t.Errorf("%q: failed is %v", steps, got)
		}
	}
}
