// Package accesscmd defines the commands that control who has access: api-key, customer, credit,
// token, limits, breaker and block.
//
// It does not authenticate requests (the node does), or set the limits of a key (overridecmd does).
package accesscmd
