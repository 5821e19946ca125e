package door

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"
)

// The names of the listeners, as used in metric labels.
const (
	GRPC  = "grpc"  // the native gRPC API
	HTTP  = "http"  // the native API as JSON over HTTP
	Auth  = "auth"  // HTTP authorization for gateways
	Envoy = "envoy" // Envoy's rate limit service
	Redis = "redis" // the Redis protocol; also the Method of its callers
	LLM   = "llm"   // the daemon's proxy for language models
)

// Caller describes the sender of a call, as seen by the listener.
type Caller struct {
	// Method identifies the call: a gRPC method such as "/drossel.v1.RateLimiter/Check", or an HTTP
	// method and path such as "POST /v1/check". Health checks and metrics requests are included.
	Method string
	// Address is the remote address as IP:port, or "" if the transport has none.
	Address string
	// Host is the Host header of an HTTP request, and empty for other protocols.
	Host string
	// TLS is the connection's TLS state, including any client certificates. It is nil for
	// plaintext.
	TLS *tls.ConnectionState
	// Header returns the values of an HTTP header or gRPC metadata key, or nil if it is absent. The
	// name is case-insensitive.
	Header func(name string) []string
}

// IsForwarded reports whether a proxy has relayed a call with these headers, which then only seems to be local.
func IsForwarded(header func(name string) []string) bool {
	return slices.ContainsFunc([]string{"X-Forwarded-For", "Forwarded", "X-Real-Ip", "Via"}, func(name string) bool {
		return len(header(name)) > 0
	})
}

// Authenticate is a hook that decides whether a caller is admitted. It returns the context for the
// call, which is ctx or derived from it. Every listener calls it once per request or stream, before
// anything is decided, so it must be safe for concurrent use.
//
// If the error wraps ErrUnauthenticated, ErrForbidden or policy.ErrUnavailable, its text is sent to
// the caller. Any other error also rejects the call, but is treated as an internal error, which the
// hook itself must log.
type Authenticate func(ctx context.Context, c *Caller) (context.Context, error)

var (
	// ErrUnauthenticated means that the caller has no valid credentials. It maps to UNAUTHENTICATED
	// in gRPC and 401 in HTTP.
	ErrUnauthenticated = errors.New("unauthenticated")
	// ErrForbidden means that the caller is known but lacks permission. It maps to
	// PERMISSION_DENIED in gRPC and 403 in HTTP.
	ErrForbidden = errors.New("forbidden")
)
