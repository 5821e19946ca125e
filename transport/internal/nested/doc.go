// Package nested lets rate limiters compose when one request passes several of them: a middleware
// around a router and another on a route, or the same one twice. Each layer leaves an [Admission]
// in the request's context or in a registry. An inner layer then skips what has already been
// charged, and reports the tightest of all limits. If it denies the request, the outer layers are refunded.
//
// The package does not decide requests.
package nested
