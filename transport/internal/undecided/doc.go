// Package undecided classifies checks that no limiter has decided, so that the middleware, the
// interceptors, the gateway and pace fail open and fail closed in the same cases.
//
// It does not answer requests, or choose between failing open and closed.
package undecided
