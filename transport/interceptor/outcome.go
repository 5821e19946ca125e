package interceptor

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/transport/internal/inflight"
)

// errSlotLost is returned for a call that was cancelled because it lost its concurrency slot. The
// caller may retry.
var errSlotLost = status.Error(codes.Unavailable, "the call lost its concurrency slot and was cancelled")

// serve runs next under the held reservations, and reports the outcome to each. Both next and serve
// report whether the call has sent a message.
func (l *limiter) serve(ctx context.Context, held []*inflight.Call,
	next func(context.Context) (answered bool, err error)) (bool, error) {
	if len(held) == 0 {
		return next(ctx)
	}
	call, failed := held[0], true // stays true if next panics
	defer func() {
		if failed {
			call.Fail()
		}
		call.End(ctx)
	}()
	running := call.Begin(ctx)
	answered, err := l.serve(running, held[1:], next)
	callerGone := ctx.Err() != nil // the normal end of many streams
	failed = !callerGone && err != nil && l.opt.Failed(err)
	if callerGone && !answered {
		call.Abandon()
	}
	if call.IsAttempt() {
		call.Resolve(ctx, callerGone && !answered || l.opt.CountIf(err))
	}
	if err != nil && errors.Is(context.Cause(running), inflight.ErrLost) {
		return answered, errSlotLost
	}
	return answered, err
}

func isFailure(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted,
		codes.Internal, codes.DataLoss, codes.Unknown:
		return true
	}
	return false
}

// A stream is established when it sends its header or a message, or has been idle for one of these
// times. From then on its duration says nothing about the load of the backend.
const (
	establishedIfReceiving = 10 * time.Millisecond // its handler waits for the client
	establishedIfSilent    = 2 * time.Second
)

// An inFlightStream is a stream that holds concurrency slots.
type inFlightStream struct {
	grpc.ServerStream
	ctx      context.Context
	stream   inflight.Stream
	answered atomic.Bool
}

func (s *inFlightStream) Context() context.Context { return s.ctx }

func (s *inFlightStream) SendHeader(md metadata.MD) error {
	s.stream.Establish()
	return s.ServerStream.SendHeader(md)
}

func (s *inFlightStream) SendMsg(m any) error {
	err := s.ServerStream.SendMsg(m)
	if err == nil {
		s.answered.Store(true)
		s.stream.Establish()
	}
	return err
}

// RecvMsg keeps a message that is too large or malformed from counting against the backend.
func (s *inFlightStream) RecvMsg(m any) error {
	defer s.stream.EstablishAfter(establishedIfReceiving)()
	err := s.ServerStream.RecvMsg(m)
	if code := status.Code(err); code == codes.ResourceExhausted || code == codes.Internal {
		inflight.Excuse(s.ctx)
	}
	return err
}
