package e2e

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// inTrace makes each request a part of the caller's trace.
type inTrace struct{ http.RoundTripper }

func (i inTrace) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Traceparent", traceParent)
	return i.RoundTripper.RoundTrip(r)
}

// TestTraces: each door continues the caller's trace, and the spans arrive at SIGTERM, long before they are due.
func TestTraces(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	for _, protocol := range []string{"http", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			var c spanCollector
			env := append(c.listen(t, protocol), "OTEL_SERVICE_NAME=limits", "OTEL_TRACES_SAMPLER=parentbased_always_off", "OTEL_BSP_SCHEDULE_DELAY=3600000")
			d := command{env: env}.start(t, "--name", "n1", "--auth-attribute", "user=X-User",
				"--policy", file(t, "limits.yaml", "{version: 1, policies: {api: {key: [user], limits: [{name: hour, rate: 1/h}]}}}"))
			newWeb(t).check(t, d, ask("not sampled"))
			want := slices.Concat(traceHTTP(t, d), traceGRPC(t, d))
			if code, _ := d.terminate(t); code != 0 || d.line("OTEL_") != "" {
				t.Errorf("it ended with %d: %s", code, d.line("OTEL_"))
			}
			spans := slices.Collect(strings.Lines(c.spans.String()))
			if len(spans) != len(want) || strings.Contains(c.whole.String(), tracedKey) {
				t.Fatalf("want %d spans without a key:\n%s", len(want), c.spans.String())
			}
			for i, span := range spans {
				for word := range strings.FieldsSeq(want[i] + " SPAN_KIND_SERVER service.name=limits service.instance.id=n1 " + callerTrace + "-" + callerSpan) {
					if !slices.Contains(strings.Fields(span), word) {
						t.Errorf("span %d lacks %s: %s", i, word, span)
					}
				}
			}
		})
	}
}

// traceHTTP asks at the doors of HTTP, and returns the words that each span must have.
func traceHTTP(t *testing.T, d *daemon) []string {
	client := newWeb(t)
	plain := client.Transport
	client.Transport = inTrace{plain}
	defer func() { client.Transport = plain }()
	post := func(path string, in object) (out struct{ Denial, ID string }) {
		if _, err := client.post(t.Context(), "http://"+d.http+"/v1/"+path, in, &out); err != nil {
			t.Fatal(err)
		}
		return out
	}
	id := post("reserve", ask(tracedKey)).ID
	post("begin", object{"id": id})
	post("extend", object{"id": id, "costs": object{"requests": 1}})
	post("settle", object{"id": id})
	denial := post("check", ask(tracedKey)).Denial
	post("check", object{"policy": tracedKey, "key": tracedKey})
	authorize(t, d, "/api", http.Header{"X-User": {tracedKey}, "Traceparent": {traceParent}})
	for _, untraced := range []string{"/livez", "/readyz", "/ui", "/v1/members"} {
		client.get(t, d, untraced)
	}
	if !strings.Contains(client.openMetrics(t, d), `# {trace_id="`+callerTrace+`"}`) {
		t.Error("the trace is no exemplar")
	}
	return []string{
		"drossel.reserve door=http verdict=allowed policy=api", "drossel.begin verdict=allowed", "drossel.extend", "drossel.settle STATUS_CODE_UNSET",
		"drossel.check door=http STATUS_CODE_UNSET verdict=denied policy=api limit=hour decided_by=owner node=n1 denial=" + denial,
		"drossel.check STATUS_CODE_ERROR error.type=not_found",
		"drossel.check door=auth verdict=denied",
	}
}

// traceGRPC does the same at the doors of gRPC.
func traceGRPC(t *testing.T, d *daemon) []string {
	conn, ctx := dial(t, d), metadata.AppendToOutgoingContext(t.Context(), "traceparent", traceParent)
	must := func(_ any, err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	must(grpc_health_v1.NewHealthClient(conn).Check(ctx, new(grpc_health_v1.HealthCheckRequest)))
	must(drosselv1.NewRateLimiterClient(conn).Check(ctx, &drosselv1.CheckRequest{Policy: "api", Key: []byte(tracedKey)}))
	reservations := drosselv1.NewReservationsClient(conn)
	made, err := reservations.Reserve(ctx, &drosselv1.ReserveRequest{Request: &drosselv1.CheckRequest{Policy: "api", Key: []byte(tracedKey + "2")}})
	must(made, err)
	must(reservations.Cancel(ctx, &drosselv1.CancelRequest{Id: made.Id}))
	must(ratelimit.NewRateLimitServiceClient(conn).ShouldRateLimit(ctx, &ratelimit.RateLimitRequest{
		Domain: "edge", Descriptors: []*common.RateLimitDescriptor{{Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: tracedKey}}}},
	}))
	return []string{
		"drossel.check door=grpc verdict=denied", "drossel.reserve door=grpc verdict=allowed", "drossel.cancel door=grpc",
		"drossel.check_together door=envoy verdict=denied limit=hour",
	}
}
