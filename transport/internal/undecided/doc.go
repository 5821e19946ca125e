// Package undecided classifies checks that no limiter has decided, so that the middleware, the
// interceptors, the gateway and pace fail open and fail closed in the same cases.
package undecided
