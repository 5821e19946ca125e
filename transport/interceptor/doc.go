// Package interceptor rate limits a gRPC server.
//
// Each call is checked before its handler runs. A stream is checked when it opens, and optionally
// for every received message. If Options names a policy, calls are checked against it, keyed by
// default by the caller's address. Otherwise all policies that match the call's attributes apply.
//
// A call that a pacer delays waits for its turn. A denial is RESOURCE_EXHAUSTED with RetryInfo,
// which tells clients how long to wait, and QuotaFailure, which names the limit. The state of the
// limit is reported in the header of a response, or in the trailer of an error.
//
// The package does not decide calls itself: it asks a Checker, such as a node. Nor does it
// authenticate callers, so use a key that has already been verified.
package interceptor
