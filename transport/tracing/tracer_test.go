package tracing_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/single"
	"github.com/drossel-dev/drossel/transport/llm"
	"github.com/drossel-dev/drossel/transport/middleware"
	"github.com/drossel-dev/drossel/transport/tracing"
)

var (
	_ tracing.Node = (*node.Node)(nil)
	_ llm.Limiter  = tracing.Node(nil)
)

func startLimiter() *single.Limiter {
	set, err := policy.Parse("limits", []byte(`{version: 1, policies: {api: {key: [user], limits: [{name: hour, rate: 1/h}]}, busy: {key: [ip], limits: {in_flight: 1}}}}`))
	if err != nil {
		panic(err)
	}
	lim, err := single.New(single.Config{Name: "n1", Policies: set})
	if err == nil {
		err = lim.Start(context.Background())
	}
	if err != nil {
		panic(err)
	}
	return lim
}

func newProvider() (*sdk.TracerProvider, *tracetest.SpanRecorder) {
	spans := tracetest.NewSpanRecorder()
	return sdk.NewTracerProvider(sdk.WithSpanProcessor(spans), sdk.WithSampler(sdk.AlwaysSample())), spans
}

func describe(s sdk.ReadOnlySpan) string {
	text := s.Name()
	for _, a := range s.Attributes() {
		text += fmt.Sprintf(" %s=%v", strings.TrimPrefix(string(a.Key), "drossel."), a.Value.AsInterface())
	}
	return text
}

func ExampleTracer_Node() {
	limiter := startLimiter()
	defer limiter.Close()
	provider, spans := newProvider()

	traced := tracing.New(provider, tracing.Options{}).Node(limiter)
	for range 2 {
		traced.Check(context.Background(), policy.Request{Policy: "api", Key: "ann"})
	}
	for _, span := range spans.Ended() {
		fmt.Println(describe(span))
	}
	// Output:
	// drossel.check degraded=false verdict=allowed policy=api limit=hour node=n1 decided_by=owner remaining=0
	// drossel.check degraded=false verdict=denied policy=api limit=hour node=n1 decided_by=owner remaining=0
}

// TestMiddleware: behind the wrapper limits in flight still count, and spans are children of the request's.
func TestMiddleware(t *testing.T) { synctest.Test(t, testMiddleware) }

func testMiddleware(t *testing.T) {
	limiter := startLimiter()
	defer limiter.Close()
	provider, spans := newProvider()
	limited := middleware.New(tracing.New(provider, tracing.Options{}).Node(limiter), middleware.Options{Policy: "busy"})
	ctx, parent := provider.Tracer("test").Start(t.Context(), "request")
	second := httptest.NewRecorder()
	limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		limited(http.NotFoundHandler()).ServeHTTP(second, httptest.NewRequestWithContext(ctx, "GET", "/", nil))
	})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
	var names []string
	for _, s := range spans.Ended() {
		if names = append(names, s.Name()); !s.Parent().Equal(parent.SpanContext()) || s.Status().Code != codes.Unset {
			t.Errorf("%s has the parent %s and the status %v", s.Name(), s.Parent().SpanID(), s.Status())
		}
	}
	if second.Code != http.StatusTooManyRequests || !slices.Equal(names, []string{"drossel.reserve", "drossel.reserve", "drossel.settle"}) {
		t.Errorf("the second request got %d, and the spans are %q", second.Code, names)
	}
}

type answering struct {
	tracing.Limiter
	results []policy.Result
}

func (a answering) CheckBatch(context.Context, []policy.Request) []policy.Result { return a.results }

func TestBatches(t *testing.T) {
	allowed := policy.Result{Decision: policy.Decision{Allowed: true, Policy: "a"}}
	for want, results := range map[string][]policy.Result{
		"batch.size=0": nil,
		"denied=2 batch.failed=0 degraded=false verdict=denied policy=b": {allowed, {Decision: policy.Decision{Policy: "b"}}, {}},
		"degraded=true verdict=allowed decided_by=local":                 {allowed, {Decision: policy.Decision{Allowed: true, Degraded: true, DecidedBy: policy.Local}}},
		"policy=a error.type=invalid_argument":                           {allowed, {Err: fmt.Errorf("%w: key hunter2", policy.ErrInvalid)}},
		"batch.failed=1 error.type=internal":                             {{Err: fmt.Errorf("key hunter2")}},
		"policy=\uFFFDää":                                                {{Decision: policy.Decision{Policy: "\xff" + strings.Repeat("ä", 1000)}}},
	} {
		provider, spans := newProvider()
		tracing.New(provider, tracing.Options{}).Limiter(answering{results: results}).CheckBatch(t.Context(), nil)
		s := spans.Ended()[0]
		got := fmt.Sprint(describe(s), s.Status(), s.Events())
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") || !utf8.ValidString(got) || len(got) > 500 ||
			(s.Status().Code == codes.Error) != strings.Contains(want, "error.type") {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

type refusing struct{ tracing.Limiter }

func (refusing) Check(context.Context, policy.Request) (policy.Decision, error) {
	return policy.Decision{Refusal: policy.QueueFull, Waited: time.Second / 2}, nil
}

func TestRefusalAndWait(t *testing.T) {
	provider, spans := newProvider()
	tracing.New(provider, tracing.Options{}).Limiter(refusing{}).Check(t.Context(), policy.Request{})
	if got := describe(spans.Ended()[0]); !strings.Contains(got, "refusal=queue_full waited=0.5") {
		t.Error(got)
	}
}
