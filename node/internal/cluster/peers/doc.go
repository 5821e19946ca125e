// Package peers maintains a node's outgoing connections to the other members of its cluster.
//
// A [Set] has one [Peer] for each member. A Peer keeps its connection open, batches checks and
// other messages into frames, and delivers the answers. The package does not interpret checks, and
// does not know who owns a key or how members are discovered.
//
//	set.go          the set of connections
//	peer.go         one connection: dialing, reconnecting and closing
//	call.go         a forwarded check
//	queue.go        checks that wait to be sent or answered
//	stream.go       the send and receive loops
//	limitrefs.go    short references to limits that the peer already knows
//	messages.go     ownership messages, their bundles, and the ends of holds
//	queueoutbox.go  requests to the peer's queues
//	rpc.go          calls with replies of any length, on a separate stream
//	latency.go      the estimate of a peer's response time
//	deadlines.go    the expiry of unanswered checks
//	stall.go        peers that are connected but accept no checks
//	late.go         answers that arrive after their check has expired
//
// Set.mu is acquired before Peer.mu. Config.Leases is called with Set.mu held; no other callback is
// called with either lock held.
package peers
