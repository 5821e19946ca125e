package traces

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
)

// shutdownTimeout is how long a stopping node waits for the final export.
const shutdownTimeout = 3 * time.Second

// Traces is the tracing setup of one daemon. A nil *Traces means that tracing is off, and its
// methods then return their arguments unchanged.
type Traces struct {
	provider   *sdk.TracerProvider
	propagator propagation.TextMapPropagator
	log        *slog.Logger
}

// Start sets up tracing for a node, or returns nil if tracing is off. It does not wait for the
// collector.
func Start(node string, log *slog.Logger) *Traces {
	if !isOn(log) {
		return nil
	}
	logSDK(log)
	t := &Traces{log: log}
	var exporter sdk.SpanExporter
	var err error
	if t.propagator, err = propagator(log); err == nil {
		exporter, err = newExporter(log)
	}
	if err != nil {
		log.Error("traces are off: correct the OTEL_* variables, and restart this node", "error", err)
		return nil
	}
	exporter = &loggingExporter{SpanExporter: exporter, log: log}
	t.provider = sdk.NewTracerProvider(sdk.WithResource(resourceOf(node)), batcher(exporter, log))
	return t
}

func newExporter(log *slog.Logger) (exporter sdk.SpanExporter, err error) {
	overGRPC := usesGRPC(log)
	to, extras := endpoint(overGRPC)
	switch {
	case to == nil:
		err = fmt.Errorf("%s must be a URL such as http://collector:4318", otlpName("ENDPOINT"))
	case overGRPC:
		exporter, err = grpcExporter(to, extras, log)
	default:
		exporter, err = httpExporter(to, extras, log)
	}
	if err == nil {
		log.Info("traces are on", "collector", to.Scheme+"://"+to.Host, "grpc", overGRPC)
	}
	return exporter, err
}

// batcher exports in the background, and drops spans while its queue is full.
func batcher(exporter sdk.SpanExporter, log *slog.Logger) sdk.TracerProviderOption {
	queue := positiveInt(log, "OTEL_BSP_MAX_QUEUE_SIZE", sdk.DefaultMaxQueueSize)
	batch := positiveInt(log, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE", sdk.DefaultMaxExportBatchSize)
	delay := time.Duration(positiveInt(log, "OTEL_BSP_SCHEDULE_DELAY", sdk.DefaultScheduleDelay)) * time.Millisecond
	return sdk.WithBatcher(exporter,
		sdk.WithMaxQueueSize(queue), sdk.WithMaxExportBatchSize(min(batch, queue)), sdk.WithBatchTimeout(delay))
}

func resourceOf(node string) *resource.Resource {
	defaults := []attribute.KeyValue{
		attribute.String("service.name", "drossel"), attribute.String("service.instance.id", node),
	}
	if b, ok := debug.ReadBuildInfo(); ok {
		defaults = append(defaults, attribute.String("service.version", b.Main.Version))
	}
	// On error, r still holds the valid attributes. The provider rereads the environment and
	// reports the invalid ones.
	r, _ := resource.New(context.Background(),
		resource.WithAttributes(defaults...), resource.WithTelemetrySDK(), resource.WithFromEnv())
	return r
}

// Close flushes the remaining spans. Call it after the listeners are closed.
func (t *Traces) Close() {
	if t == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if err := t.provider.Shutdown(ctx); err != nil {
		t.log.Warn("the last spans are lost: check that the collector runs and can be reached", "error", err)
	}
}
