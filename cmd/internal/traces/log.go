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

// warnAgain is how often a collector that is away is logged.
const warnAgain = 5 * time.Minute

// loggingExporter reports failed exports itself, because the SDK would report each one. The SDK makes one export at a time.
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
		e.log.Info("the collector takes spans again")
	case err != nil && !time.Now().Before(e.nextWarning):
		e.warned, e.nextWarning = true, time.Now().Add(warnAgain)
		e.log.Warn("spans are lost, and checks go on: check that the collector runs, and the OTEL_EXPORTER_OTLP_* variables",
			"error", fmt.Sprintf("%.500v", err)) // it may quote a whole page
	}
	return nil
}

const sdkWarning = "OpenTelemetry reports a problem: check the OTEL_* variables"

// logSDK sends the complaints of the SDK to the log.
func logSDK(log *slog.Logger) {
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Warn(sdkWarning, "error", err) }))
	otel.SetLogger(logr.New(discreetSink{log}))
}

// discreetSink logs only the step at which the SDK has failed. The details quote variables, whose headers and URLs contain secrets.
type discreetSink struct{ log *slog.Logger }

func (s discreetSink) Error(_ error, step string, _ ...any) {
	s.log.Warn(sdkWarning, "failed_to", step)
}

func (discreetSink) Init(logr.RuntimeInfo)            {}
func (discreetSink) Enabled(int) bool                 { return false }
func (discreetSink) Info(int, string, ...any)         {}
func (s discreetSink) WithValues(...any) logr.LogSink { return s }
func (s discreetSink) WithName(string) logr.LogSink   { return s }
