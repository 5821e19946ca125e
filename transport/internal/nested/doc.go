// Package nested lets rate limiters compose when one request passes several: a middleware around a
// router and another on a route, or the same one twice. Each leaves an [Admission] in the request's
// context, or in a registry. An inner one then skips what is counted already, and reports the tightest of all limits.
//
// It does not ask the limiter.
package nested
