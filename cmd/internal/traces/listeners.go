package traces

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/tracing"
)

// Hook wraps next to extract the trace context of authenticated callers. It starts no span, so only
// calls that reach a limiter are traced.
func (t *Traces) Hook(next door.Authenticate) door.Authenticate {
	if t == nil {
		return next
	}
	return func(ctx context.Context, c *door.Caller) (context.Context, error) {
		ctx, err := next(ctx, c)
		if err != nil {
			return nil, err
		}
		return t.propagator.Extract(ctx, headers(c.Header)), nil
	}
}

// Continue returns ctx with the trace context from the headers of an authenticated request.
func (t *Traces) Continue(ctx context.Context, h http.Header) context.Context {
	if t == nil {
		return ctx
	}
	return t.propagator.Extract(ctx, headers(h.Values))
}

// headers adapts HTTP and gRPC headers to a propagator. Set and Keys are stubs, because they are
// needed only for sending and for baggage.
type headers func(name string) []string

func (h headers) Get(name string) string { return strings.Join(h(name), ",") }
func (headers) Set(string, string)       {}
func (headers) Keys() []string           { return nil }

// NewCounts returns the counters for a listener. They keep sampled traces as exemplars.
func (t *Traces) NewCounts() *door.Counts {
	c := new(door.Counts)
	if t != nil {
		c.KeepExemplars(tracing.SampledTrace)
	}
	return c
}

// Tracer returns the tracer of the named listener, or nil if tracing is off.
func (t *Traces) Tracer(name string) *tracing.Tracer {
	if t == nil {
		return nil
	}
	return tracing.New(t.provider, tracing.Options{Door: name, ErrorType: errorType})
}

func errorType(err error) string {
	switch {
	case errors.Is(err, door.ErrUnauthenticated):
		return "unauthenticated"
	case errors.Is(err, door.ErrForbidden):
		return "permission_denied"
	}
	return "internal"
}
