package cluster

import "github.com/drossel-dev/drossel/transport"

// The numbers of the calls that concern a connection itself. methods.go has the others.
const (
	// OpenTunnel turns a new bulk stream into one hop of a tunnel.
	OpenTunnel transport.Method = 120
	// Probe tests whether a connection still delivers frames.
	Probe transport.Method = 121
)
