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

// A Span is the span of a call that no wrapper traces. The zero Span records nothing.
type Span struct {
	tracer *Tracer
	span   trace.Span
	name   string
}

// Start begins the span of a call, such as "drossel.check". A nil Tracer returns ctx and the zero Span.
func (t *Tracer) Start(ctx context.Context, name string) (context.Context, Span) {
	if t == nil {
		return ctx, Span{}
	}
	ctx, span := t.start(ctx, name)
	return ctx, Span{t, span, name}
}

// End ends the span with the results of the call: one for each request of a batch, and otherwise one.
func (s Span) End(ctx context.Context, results []policy.Result) {
	switch s.name {
	case "":
		return
	case "drossel.check_batch", "drossel.check_together":
		s.tracer.recordAll(s.span, results)
	case "drossel.settle", "drossel.cancel":
		recordFailure(ctx, s.span)
		s.tracer.recordError(s.span, results[0].Err)
	default:
		s.tracer.record(s.span, &results[0].Decision, results[0].Err)
	}
	s.span.End()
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
