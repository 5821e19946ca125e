// Package nodeapi has what the daemon and an embedded node share to serve the HTTP API: the routes of a
// node, their response types, and the protection against foreign web pages.
//
// It does not listen or check access tokens.
package nodeapi
