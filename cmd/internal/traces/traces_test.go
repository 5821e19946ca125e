package traces

import (
	"bytes"
	"context"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"google.golang.org/grpc/encoding"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

type denying struct{ door.Limiter }

func (denying) Check(context.Context, policy.Request) (policy.Decision, error) {
	return policy.Decision{}, nil
}

func TestOffWrapsNothing(t *testing.T) {
	log, out := setVariables(t, "")
	off := Start("n1", log)
	defer off.Close()
	if off.Hook(nil) != nil || off.Tracer(door.HTTP) != nil || out.Len() > 0 {
		t.Errorf("something is wrapped or logged: %s", out)
	}
}

func TestInvalidSettingsAreLoggedWithoutSecrets(t *testing.T) {
	var exports atomic.Int64
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { exports.Add(1) }))
	defer collector.Close()
	log, out := setVariables(t, "~HEADERS=hunter2 BSP_MAX_QUEUE_SIZE=-1 TRACES_SAMPLER=sometimes RESOURCE_ATTRIBUTES=zone "+
		"~ENDPOINT=http://ann:hunter2@"+collector.Listener.Addr().String())
	on := Start("n1", log)
	on.Tracer(door.HTTP).Limiter(denying{}).Check(t.Context(), policy.Request{})
	on.provider.Shutdown(t.Context())
	for _, want := range []string{"parse headers", "OTEL_BSP_MAX_QUEUE_SIZE", "unsupported sampler", "partial resource"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, out)
		}
	}
	if exports.Load() != 1 || strings.Contains(out.String(), "hunter2") {
		t.Errorf("%d exports, want 1 and no secret:\n%s", exports.Load(), out)
	}
}

func TestQueryPasswordAndCompressionAreSent(t *testing.T) {
	var got atomic.Value
	collector := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		got.Store(strings.Join([]string{r.RequestURI, user, password, r.Header.Get("Content-Encoding"), r.Header.Get("Team")}, " "))
	}))
	defer collector.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: collector.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	log, out := setVariables(t, "~COMPRESSION=GZIP ~HEADERS=team=a ~CERTIFICATE="+ca+
		" ~ENDPOINT=https://ann:p%40ss@"+collector.Listener.Addr().String()+"/base?key=hunter2")
	on := Start("n1", log)
	on.Tracer(door.HTTP).Limiter(denying{}).Check(t.Context(), policy.Request{})
	on.provider.Shutdown(t.Context())
	if want := "/base/v1/traces?key=hunter2 ann p@ss gzip a"; got.Load() != want || strings.Contains(out.String(), "hunter2") {
		t.Errorf("got %q, want %q; the log:\n%s", got.Load(), want, out)
	}
}

// silent is a collector that does not answer until it is back.
type silent struct {
	tracetest.NoopExporter
	back chan struct{}
}

func (s *silent) ExportSpans(ctx context.Context, _ []sdk.ReadOnlySpan) error {
	select {
	case <-s.back:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestCollectorUnreachable(t *testing.T) {
	log, out := setVariables(t, "BSP_MAX_QUEUE_SIZE=8")
	synctest.Test(t, func(t *testing.T) {
		collector := &silent{back: make(chan struct{})}
		on := &Traces{log: log, provider: sdk.NewTracerProvider(batcher(&loggingExporter{SpanExporter: collector, log: log}, log))}
		lim, began := on.Tracer(door.HTTP).Limiter(denying{}), time.Now()
		for range 540 {
			lim.Check(t.Context(), policy.Request{})
			time.Sleep(time.Second)
		}
		on.Close()
		if waited := time.Since(began) - 540*time.Second; waited != shutdownTimeout {
			t.Errorf("checks and Close waited %v, want %v", waited, shutdownTimeout)
		}
		close(collector.back)
	})
	for text, want := range map[string]int{"checks are unaffected": 2, "last spans are lost": 1, "accepts spans again": 1, "\n": 4} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%d lines with %q, want %d:\n%s", got, text, want, out)
		}
	}
}

func TestGzipIsBounded(t *testing.T) {
	gzip := encoding.GetCompressor("gzip")
	for size, fits := range map[int]bool{maxDecompressed: true, maxDecompressed + 1: false} {
		var packed bytes.Buffer
		w, err := gzip.Compress(&packed)
		if err != nil {
			t.Fatal(err)
		}
		w.Write(make([]byte, size))
		w.Close()
		if _, err := gzip.Decompress(&packed); (err == nil) != fits {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}
