package traces

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	sdk "go.opentelemetry.io/otel/sdk/trace"
)

// warnInterval is the minimum time between warnings about failed exports.
const warnInterval = 5 * time.Minute

// A loggingExporter logs failed exports at a limited rate, and hides them from the SDK, which would
// log every one. It needs no lock, because the SDK runs one export at a time.
type loggingExporter struct {
	sdk.SpanExporter
	log         *slog.Logger
	nextWarning time.Time
	warned      bool // since the last export that succeeded
}

func (e *loggingExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	switch err := e.SpanExporter.ExportSpans(ctx, spans); {
	case err == nil && e.warned:
		e.warned = false
		e.log.Info("the collector accepts spans again")
	case err != nil && !time.Now().Before(e.nextWarning):
		e.warned, e.nextWarning = true, time.Now().Add(warnInterval)
		e.log.Warn("spans are lost, but checks are unaffected: "+
			"check the collector and the OTEL_EXPORTER_OTLP_* variables",
			"error", fmt.Sprintf("%.500v", err)) // it may quote a whole page
	}
	return nil
}

const sdkWarning = "OpenTelemetry reports a problem: check the OTEL_* variables"

// logSDK routes the SDK's errors to log.
func logSDK(log *slog.Logger) {
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Warn(sdkWarning, "error", err) }))
	otel.SetLogger(logr.New(redactingSink{log}))
}

// A redactingSink logs only the step at which the SDK failed. The details quote variables whose
// headers and URLs may contain secrets.
type redactingSink struct{ log *slog.Logger }

func (s redactingSink) Error(_ error, step string, _ ...any) {
	s.log.Warn(sdkWarning, "failed_to", step)
}

func (redactingSink) Init(logr.RuntimeInfo)            {}
func (redactingSink) Enabled(int) bool                 { return false }
func (redactingSink) Info(int, string, ...any)         {}
func (s redactingSink) WithValues(...any) logr.LogSink { return s }
func (s redactingSink) WithName(string) logr.LogSink   { return s }
