package door

import (
	"context"
	"crypto/tls"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// Options returns the gRPC server options that run hook on every call. It returns nil if hook is
// nil.
func Options(hook Authenticate) []grpc.ServerOption {
	if hook == nil {
		return nil
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(
			ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler,
		) (any, error) {
			ctx, err := hook.authenticateRPC(ctx, info.FullMethod)
			if err != nil {
				return nil, err
			}
			return next(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(
			srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler,
		) error {
			ctx, err := hook.authenticateRPC(s.Context(), info.FullMethod)
			if err != nil {
				return err
			}
			return next(srv, &authenticatedStream{s, ctx})
		}),
	}
}

// authenticatedStream is a server stream with the context that the hook returned.
type authenticatedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *authenticatedStream) Context() context.Context { return s.ctx }

// authenticateRPC runs the hook for a gRPC call. The error is a gRPC status.
func (hook Authenticate) authenticateRPC(ctx context.Context, method string) (context.Context, error) {
	c := Caller{
		Method: method,
		Header: func(name string) []string { return metadata.ValueFromIncomingContext(ctx, name) },
	}
	if p, ok := peer.FromContext(ctx); ok {
		c.Address = p.Addr.String()
		c.TLS = tlsState(p.AuthInfo)
	}
	authCtx, err := hook(ctx, &c)
	if err == nil {
		return authCtx, nil
	}
	switch code := Code(err); code {
	case codes.Unauthenticated, codes.PermissionDenied, codes.Unavailable:
		return nil, status.Error(code, Message(code, err))
	}
	return nil, status.Error(codes.Internal, hookFailedText)
}

// hookFailedText is all that a caller is told about an internal error in the hook.
const hookFailedText = "the caller could not be authenticated: see the server's log for details"

func tlsState(info credentials.AuthInfo) *tls.ConnectionState {
	if t, ok := info.(credentials.TLSInfo); ok {
		return &t.State
	}
	return nil
}
