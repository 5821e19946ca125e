package interceptor

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/drossel-dev/drossel/transport/internal/inflight"
)

// Stream returns an interceptor that checks each stream with lim when it opens and, with
// Options.PerMessage, for each received message. Otherwise an open stream is never checked again.
// Metadata, chaining and denials work as for Unary. The metadata is sent once, and reports the
// limit as of the stream's opening.
//
// A stream holds its slot in a concurrency limit (in_flight) for as long as it is open. At a
// protected backend it holds a slot only until it is established: until it sends its header or a
// message, waits for a message from the client, or has been silent for 2 s.
func Stream(lim Checker, opt Options) grpc.StreamServerInterceptor {
	l := newLimiter(lim, opt)
	return func(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) (err error) {
		if l.opt.Skip(info.FullMethod) {
			return next(srv, s)
		}
		rpc := l.enter(s.Context(), info.FullMethod)
		if rpc.isRepeated() {
			return next(srv, &reportingStream{s, rpc})
		}
		defer func() { rpc.leave(err) }()
		held, err := l.admitCall(rpc, nil)
		if err != nil {
			return err
		}
		s = &reportingStream{s, rpc}
		if held == nil {
			return l.serveStream(srv, s, rpc, next)
		}
		_, err = l.serve(rpc, held, func(ctx context.Context) (bool, error) {
			w := &inFlightStream{ServerStream: s, ctx: ctx, stream: inflight.Stream{Calls: held}}
			defer w.stream.EstablishAfter(establishedIfSilent)()
			err := l.serveStream(srv, w, rpc, next)
			return w.answered.Load(), err
		})
		return err
	}
}

// A reportingStream adds the rate limit metadata when its header is sent.
type reportingStream struct {
	grpc.ServerStream
	rpc *scope
}

func (s *reportingStream) Context() context.Context { return s.rpc }

func (s *reportingStream) SendHeader(md metadata.MD) error {
	s.rpc.report(true)
	return s.ServerStream.SendHeader(md)
}

func (s *reportingStream) SendMsg(m any) error {
	s.rpc.report(true)
	return s.ServerStream.SendMsg(m)
}

// serveStream runs the handler of an admitted stream.
func (l *limiter) serveStream(srv any, s grpc.ServerStream, rpc *scope, next grpc.StreamHandler) error {
	if !l.opt.PerMessage {
		return next(srv, s)
	}
	ctx, cancel := context.WithCancelCause(s.Context())
	defer cancel(nil)
	err := next(srv, &perMessageStream{ServerStream: s, ctx: ctx, cancel: cancel, rpc: rpc})
	var d denialCause
	if errors.As(context.Cause(ctx), &d) {
		return d.error
	}
	return err
}

// A perMessageStream checks every message that it receives.
type perMessageStream struct {
	grpc.ServerStream
	ctx    context.Context
	cancel context.CancelCauseFunc
	rpc    *scope
}

// denialCause is the cause of a stream's context that was cancelled by a denial.
type denialCause struct{ error }

func (s *perMessageStream) Context() context.Context { return s.ctx }

// RecvMsg receives a message and returns once the limiter has allowed it.
func (s *perMessageStream) RecvMsg(m any) error {
	var d denialCause
	if errors.As(context.Cause(s.ctx), &d) {
		return d.error // without another charge
	}
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	err := s.rpc.limiter.admitMessage(s.ctx, s.rpc, m)
	if err != nil {
		s.cancel(denialCause{err})
	}
	return err
}
