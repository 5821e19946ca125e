package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	otlp "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	_ "google.golang.org/grpc/encoding/gzip" // for the collector
	"google.golang.org/protobuf/proto"
)

const (
	callerTrace, callerSpan = "0102030405060708090a0b0c0d0e0f10", "1112131415161718"
	traceParent             = "00-" + callerTrace + "-" + callerSpan + "-01"
	tracedKey               = "private-ann"
)

// spanCollector receives OTLP, and writes a line for each span.
type spanCollector struct {
	otlp.UnimplementedTraceServiceServer
	spans, whole output
}

func (c *spanCollector) Export(_ context.Context, in *otlp.ExportTraceServiceRequest) (*otlp.ExportTraceServiceResponse, error) {
	fmt.Fprintln(&c.whole, in)
	for _, r := range in.ResourceSpans {
		for _, scope := range r.ScopeSpans {
			for _, s := range scope.Spans {
				line := fmt.Sprintf("%s %x-%x %v %v", s.Name, s.TraceId, s.ParentSpanId, s.Kind, s.Status.GetCode())
				for _, a := range slices.Concat(s.Attributes, r.Resource.Attributes) {
					line += " " + strings.TrimPrefix(a.Key, "drossel.") + "=" + a.Value.GetStringValue()
				}
				fmt.Fprintln(&c.spans, line)
			}
		}
	}
	return new(otlp.ExportTraceServiceResponse), nil
}

func (c *spanCollector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in otlp.ExportTraceServiceRequest
	if body, err := io.ReadAll(r.Body); err != nil || r.URL.Path != "/v1/traces" || r.Header.Get("X-Team") != "ops" || proto.Unmarshal(body, &in) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	c.Export(r.Context(), &in)
}

// listen returns the variables that send a daemon's spans here.
func (c *spanCollector) listen(t *testing.T, protocol string) []string {
	if protocol == "http" {
		server := httptest.NewServer(c)
		t.Cleanup(server.Close)
		return []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + server.URL, "OTEL_EXPORTER_OTLP_HEADERS=X-Team=ops"}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	otlp.RegisterTraceServiceServer(server, c)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return []string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://" + l.Addr().String(), "OTEL_EXPORTER_OTLP_PROTOCOL=grpc", "OTEL_EXPORTER_OTLP_COMPRESSION=gzip"}
}
