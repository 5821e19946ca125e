package tracing

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Options say how spans are made. The zero value suits a node in the same process.
type Options struct {
	// Door is the name of the door by which calls come from other processes. With it spans are of the kind server. Default: they are internal.
	Door string
	// ErrorType returns error.type for an error that wraps no sentinel of package policy or context: one of a few fixed words. Default: "internal".
	ErrorType func(error) string
}

// Tracer wraps limiters. It is safe for concurrent use, and so is what it returns.
type Tracer struct {
	tracer     trace.Tracer
	options    []trace.SpanStartOption
	otherError func(error) string
}

// New returns a Tracer whose spans go to a provider, such as that of otel.GetTracerProvider.
func New(provider trace.TracerProvider, opt Options) *Tracer {
	t := &Tracer{tracer: provider.Tracer("github.com/drossel-dev/drossel/transport/tracing"), otherError: opt.ErrorType}
	if opt.Door != "" {
		t.options = []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(attribute.String("drossel.door", opt.Door))}
	}
	return t
}

func (t *Tracer) start(ctx context.Context, name string) (context.Context, trace.Span) {
	return t.tracer.Start(ctx, name, t.options...)
}

// Node is what the middleware, the interceptor and the gateway use of a node.Node or a single.Limiter.
type Node interface {
	Limiter
	Reservations
	// Policies returns the policies that apply.
	Policies() *policy.Set
}

// Node returns n with a span for each check and each call about a reservation.
func (t *Tracer) Node(n Node) Node { return tracedNode{t.Limiter(n), t.Reservations(n), n} }

type tracedNode struct {
	Limiter
	Reservations
	node Node
}

func (n tracedNode) Policies() *policy.Set { return n.node.Policies() }

// SampledTrace returns the ID of the trace in ctx, and whether it is sampled. It is for door.Counts.KeepExemplars.
func SampledTrace(ctx context.Context) (id [16]byte, sampled bool) {
	span := trace.SpanContextFromContext(ctx)
	return span.TraceID(), span.IsSampled()
}
