// Package gossip is an implementation detail of Drossel: it discovers members and detects their
// failures, and reports the result as a stream of member lists.
//
// It wraps hashicorp/memberlist (SWIM): nodes probe each other over UDP and TCP and spread what
// they learn. All nodes see a crash in 5 to 9 seconds, and a join or a leave in well under one.
// Each process gossips under a unique name, made of its ID and boot number, so a restarted node
// does not have to wait until its predecessor is forgotten. Of several processes with one ID, the
// newest is the member.
//
//	Start ──> Join, repeated forever ──> Leave ──> Close
//	            SetState, Members, Changes           (a crash is a Close without a Leave)
//
// Nodes with a different cluster label, secret or ring parameters refuse each other, and log both
// values. Two services that share all of these stay apart even if one reuses an address of the
// other: see envelope.go and service.go.
//
// The package does not carry application data, only liveness and one small record per node.
// Liveness is not health: a process whose service hangs still answers probes. Gossip is not
// consensus either: nodes see changes at different times and in different orders, and the two sides
// of a network partition have different views.
package gossip
