// Package api holds the parts of the HTTP API that the daemon and an embedded node share: the
// routes of a node, their response types, and the protection against cross-origin requests and DNS
// rebinding.
//
// It does not listen or check access tokens.
package api
