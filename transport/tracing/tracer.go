package tracing

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Options configures a Tracer. The zero value suits a node in the same process.
type Options struct {
	// Door is the name of the listener through which remote calls arrive. If it is set, spans have
	// the kind server instead of internal.
	Door string
	// ErrorType returns the attribute error.type for an error that wraps neither a sentinel of
	// package policy nor a context error. It should return one of a few fixed values. Default:
	// "internal".
	ErrorType func(error) string
}

// A Tracer wraps limiters to trace their calls. The Tracer and its wrappers are safe for concurrent
// use.
type Tracer struct {
	tracer     trace.Tracer
	options    []trace.SpanStartOption
	otherError func(error) string
}

// New returns a Tracer that creates its spans with provider, such as otel.GetTracerProvider().
func New(provider trace.TracerProvider, opt Options) *Tracer {
	t := &Tracer{tracer: provider.Tracer("github.com/drossel-dev/drossel/transport/tracing"), otherError: opt.ErrorType}
	if opt.Door != "" {
		t.options = []trace.SpanStartOption{
			trace.WithSpanKind(trace.SpanKindServer),
			trace.WithAttributes(attribute.String("drossel.door", opt.Door)),
		}
	}
	return t
}

func (t *Tracer) start(ctx context.Context, name string) (context.Context, trace.Span) {
	return t.tracer.Start(ctx, name, t.options...)
}

// Node has the methods of node.Node and single.Limiter that the middleware, the interceptors and
// the gateway use.
type Node interface {
	Limiter
	Reservations
	// Policies returns the current policies.
	Policies() *policy.Set
}

// Node wraps n so that each check and each reservation call creates a span.
func (t *Tracer) Node(n Node) Node { return tracedNode{t.Limiter(n), t.Reservations(n), n} }

type tracedNode struct {
	Limiter
	Reservations
	node Node
}

func (n tracedNode) Policies() *policy.Set { return n.node.Policies() }

// SampledTrace returns the ID of the trace in ctx, and whether it is sampled. Pass it to
// door.Counts.KeepExemplars.
func SampledTrace(ctx context.Context) (id [16]byte, sampled bool) {
	span := trace.SpanContextFromContext(ctx)
	return span.TraceID(), span.IsSampled()
}
