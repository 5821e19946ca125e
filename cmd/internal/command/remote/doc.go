// Package remote is the client with which commands call a node's HTTP API. It owns the connection
// flags, credentials and TLS, the errors and exit codes of failed calls, and the flags that several
// commands turn into parts of a request, such as --attr and --until.
//
// It does not print, and does not import the node: a command brings the types of its own responses.
package remote
