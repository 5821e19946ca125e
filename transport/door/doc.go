// Package door contains what a node's listeners share: the authentication hook, the mapping of
// errors to status codes, and per-listener metrics.
//
// A listener ("door" in exported names) is an API through which checks arrive, such as the gRPC and
// JSON APIs, HTTP authorization for gateways, or Envoy's rate limit service. Each has a name, which
// labels its metrics, and a package of its own that implements its protocol.
//
// This package does not decide checks, store credentials, or listen.
package door
