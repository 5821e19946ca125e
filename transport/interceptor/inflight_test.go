package interceptor_test

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/interceptor"
)

// slow has calls wait until a test says that they may end.
type slow struct {
	service
	begun, ends chan struct{}
}

func (s slow) wait(ctx context.Context) error {
	s.begun <- struct{}{}
	select {
	case <-s.ends:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s slow) UnaryCall(ctx context.Context, _ *grpc_testing.SimpleRequest) (*grpc_testing.SimpleResponse, error) {
	return new(grpc_testing.SimpleResponse), s.wait(ctx)
}

func (s slow) FullDuplexCall(stream grpc_testing.TestService_FullDuplexCallServer) error {
	return s.wait(stream.Context())
}

// TestInFlight: a call, and a stream, count as in flight for as long as their handler runs.
func TestInFlight(t *testing.T) {
	n := limiter(t, "{version: 1, policies: {few: {key: [route], limits: {in_flight: 1}}}}")
	s := slow{begun: make(chan struct{}), ends: make(chan struct{})}
	client := grpc_testing.NewTestServiceClient(serve(t, s, n, interceptor.Options{}))
	for name, call := range map[string]func() error{
		"unary": func() error {
			_, err := client.UnaryCall(t.Context(), new(grpc_testing.SimpleRequest))
			return err
		},
		"stream": func() error {
			stream, err := client.FullDuplexCall(t.Context())
			if err != nil {
				return err
			}
			if _, err = stream.Recv(); status.Code(err) == codes.Unknown { // io.EOF: it ended well
				err = nil
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			for range 2 { // the second finds the place of the first
				first := make(chan error)
				go func() { first <- call() }()
				<-s.begun
				err := call()
				if wait, _ := retryDelay(err); status.Code(err) != codes.ResourceExhausted || wait != time.Second {
					t.Errorf("another call meanwhile: %v", err)
				}
				s.ends <- struct{}{}
				if err := <-first; err != nil {
					t.Errorf("the first call: %v", err)
				}
			}
		})
	}
}

// loser loses all places.
type loser struct {
	interceptor.Checker
	lost chan struct{}
}

func (l *loser) Reserve(context.Context, policy.ReserveRequest) (policy.Reservation, error) {
	return policy.Reservation{Decision: policy.Decision{Allowed: true}, ID: "r", Lost: l.lost}, nil
}
func (l *loser) Begin(context.Context, string) (policy.Reservation, error) {
	return policy.Reservation{}, nil
}
func (l *loser) Settle(context.Context, string, map[string]int64) (policy.Settlement, error) {
	return policy.Settlement{}, nil
}

// TestLostSlotCancelsCall: a call ends when another may have its place, and its caller may try again.
func TestLostSlotCancelsCall(t *testing.T) {
	s := slow{begun: make(chan struct{}, 1), ends: make(chan struct{})}
	lim := &loser{lost: make(chan struct{})}
	client := grpc_testing.NewTestServiceClient(serve(t, s, lim, interceptor.Options{InFlight: true}))
	close(lim.lost)
	if _, err := client.UnaryCall(t.Context(), new(grpc_testing.SimpleRequest)); status.Code(err) != codes.Unavailable {
		t.Errorf("%v, want it to be tried again", err)
	}
}
