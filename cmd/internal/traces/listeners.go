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

// Limiter wraps the limiter of the named listener to record a span for each call.
func (t *Traces) Limiter(name string, next door.Limiter) door.Limiter {
	if t == nil {
		return next
	}
	return t.tracer(name).Limiter(next)
}

// Reservations wraps the reservations of the named listener to record a span for each call.
func (t *Traces) Reservations(name string, next door.Reservations) door.Reservations {
	if t == nil {
		return next
	}
	return t.tracer(name).Reservations(next)
}

func (t *Traces) tracer(name string) *tracing.Tracer {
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
