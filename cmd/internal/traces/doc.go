// Package traces sets up OpenTelemetry for the daemon, as the standard OTEL_* environment variables say, and traces its doors.
//
// A wrong variable is a warning, and never keeps a node from starting: platforms set these variables for all programs alike.
//
// It does not say what a span contains (transport/tracing does), and exports neither metrics nor logs.
package traces
