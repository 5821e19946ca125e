// Package traces configures OpenTelemetry tracing for the daemon from the standard OTEL_*
// environment variables, and instruments its listeners.
//
// An invalid variable is logged but never prevents a node from starting, because platforms set
// these variables for all programs alike.
//
// The package does not define the contents of spans (see transport/tracing), and exports neither
// metrics nor logs.
package traces
