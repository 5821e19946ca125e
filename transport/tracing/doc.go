// Package tracing records checks and reservations as OpenTelemetry spans.
//
// Wrap a node with Tracer.Node, and use the result in its place. Each call becomes a child of the
// span in its context, and records the policy, the limit, the verdict and how it was decided.
// cmd/drossel/docs/guides/tracing.md lists the attributes.
//
// The package depends only on the OpenTelemetry API, and does not set up an SDK. It does not record
// keys, request attributes, reservation IDs, or error messages, which may quote a key.
package tracing
