// Package pace is the client side of rate limiting: an http.RoundTripper and gRPC interceptors that
// avoid sending requests which would be denied.
//
// They honor a server's request to back off: Retry-After and similar headers with status 429, 503
// or 403, or RetryInfo with RESOURCE_EXHAUSTED or UNAVAILABLE. Until that time has passed, the
// destination is paused for all goroutines. They can also check each request with your own limiter,
// such as a node that the whole fleet shares. With Options.Rate or Options.SharePauses, the whole
// fleet also obeys each pause.
//
// A request waits if the delay is short enough, and otherwise fails at once with ErrLimited,
// without being sent. A request that the server denies is retried according to Options.MaxAttempts.
// Waits are jittered to avoid a thundering herd. Requests that a pause has held back are checked
// with the limiter again, so they resume at its rate.
//
// Without these two options, the package does not back off after a denial that names no time. It never
// retries other failures.
package pace
