// Package owner is the owner's side of a check. It holds the buckets of the keys that this node owns,
// applies operations to them, and answers the streams of checks that other nodes send.
//
// A check for a partition that is not here is relayed to the node that has it, or waits briefly for the
// partition to arrive. The package does not know policies: every check brings its limits.
//
// Lock order: stream.sendMu, the queues, a partition of the table, Owner.mu, stream.deferredMu.
package owner
