// Package route sets the attributes that describe the route of an HTTP request, in the same way for all
// middlewares and gateways.
//
// The package does not match routes: package policy does.
package route
