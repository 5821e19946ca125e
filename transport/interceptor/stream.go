package interceptor

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/drossel-dev/drossel/transport/internal/inflight"
)

// Stream returns an interceptor that asks lim before each stream is opened, and with Options.PerMessage for each message that it receives. A
// stream that is open is not asked about otherwise, however long it lasts. Metadata, chaining and denials are as with Unary.
// The metadata is sent once, and reports the limit as it was when the stream was opened.
//
// A stream holds its slot in a concurrency limit (in_flight) for as long as it is open. At a protected
// backend it holds a slot only until it is established: until it sends its header or a message, waits
// for a message of the client, or has been silent for 2 s.
func Stream(lim Checker, opt Options) grpc.StreamServerInterceptor {
	l := newLimiter(lim, opt)
	return func(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) (err error) {
		if l.opt.Skip(info.FullMethod) {
			return next(srv, s)
		}
		rpc := l.enter(s.Context(), info.FullMethod)
		if rpc.isRepeated() {
			return next(srv, &reporting{s, rpc})
		}
		defer func() { rpc.leave(err) }()
		held, err := l.admitCall(rpc, nil)
		if err != nil {
			return err
		}
		s = &reporting{s, rpc}
		if held == nil {
			return l.stream(srv, s, rpc, next)
		}
		_, err = l.serve(rpc, held, func(ctx context.Context) (bool, error) {
			w := &watched{ServerStream: s, ctx: ctx, stream: inflight.Stream{Calls: held}}
			defer w.stream.EstablishAfter(establishedIfSilent)()
			err := l.stream(srv, w, rpc, next)
			return w.answered.Load(), err
		})
		return err
	}
}

// reporting is a stream that adds the rate limit metadata when its header is sent.
type reporting struct {
	grpc.ServerStream
	rpc *scope
}

func (s *reporting) Context() context.Context { return s.rpc }

func (s *reporting) SendHeader(md metadata.MD) error {
	s.rpc.report(true)
	return s.ServerStream.SendHeader(md)
}

func (s *reporting) SendMsg(m any) error {
	s.rpc.report(true)
	return s.ServerStream.SendMsg(m)
}

// stream has a stream served that was admitted.
func (l *limiter) stream(srv any, s grpc.ServerStream, rpc *scope, next grpc.StreamHandler) error {
	if !l.opt.PerMessage {
		return next(srv, s)
	}
	ctx, end := context.WithCancelCause(s.Context())
	defer end(nil)
	err := next(srv, &paying{ServerStream: s, ctx: ctx, end: end, rpc: rpc})
	var d denied
	if errors.As(context.Cause(ctx), &d) {
		return d.error
	}
	return err
}

// paying is a stream whose messages cost.
type paying struct {
	grpc.ServerStream
	ctx context.Context
	end context.CancelCauseFunc
	rpc *scope
}

// denied is why the context of a stream ended, if it was a denial.
type denied struct{ error }

func (s *paying) Context() context.Context { return s.ctx }

// RecvMsg hands on a message that is paid for.
func (s *paying) RecvMsg(m any) error {
	var d denied
	if errors.As(context.Cause(s.ctx), &d) {
		return d.error // and takes nothing more
	}
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	err := s.rpc.by.admitMessage(s.ctx, s.rpc, m)
	if err != nil {
		s.end(denied{err})
	}
	return err
}
