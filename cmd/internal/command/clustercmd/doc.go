// Package clustercmd defines the commands that maintain a cluster and its files: upgrade, secret
// and state.
//
// It does not run a node (cmd/internal/server does), or list and remove members (monitorcmd does).
package clustercmd
