// Package middleware rate limits an http.Handler.
//
// If Options names a policy, each request is checked against it, keyed by default by the client's
// address. Otherwise all policies that match the request's attributes apply.
//
// An allowed request goes to the next handler, after any delay that a pacer imposes. Streaming and
// hijacking keep working. A denied request gets status 429, Retry-After and a problem body. Both
// responses carry rate limit headers in the styles of Options.Headers.
//
// The package does not decide requests itself: it asks a Checker, such as a node.
package middleware
