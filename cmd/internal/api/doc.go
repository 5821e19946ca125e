// Package api serves a node to its operators over HTTP, for the daemon and for programs that embed one.
//
// A route is one line, with the roles that may call it, and one typed function. Both are in the file of
// their topic, along with the types of the request and the response, which the commands import. The package
// also protects a node against cross-origin requests and DNS rebinding.
//
// It does not listen, check access tokens, or serve checks.
package api
