// Package tracing records checks and reservations as spans of OpenTelemetry.
//
// Wrap a node with Tracer.Node, and use the result in its place. Each call becomes a child of the span in its context, and says which
// policy and limit applied, the verdict, and who decided.
// cmd/drossel/docs/guides/tracing.md lists the attributes.
// The package needs only the API of OpenTelemetry.
//
// It does not record keys, attributes of requests, IDs of reservations, or texts of errors, which may quote a key. It does not set up an SDK.
package tracing
