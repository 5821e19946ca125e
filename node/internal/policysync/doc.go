// Package policysync distributes the policies that are applied for a whole cluster.
//
// Each apply makes a new policy revision (policy.Edition). Revisions are ordered by number, then by digest, so any two nodes agree on the
// winner without asking anybody else. While no revision is in force, a node applies the policies of its own source, such as a file.
//
// The node that applies a revision tells all its peers the number and digest. A peer that lacks the revision fetches it and tells four others.
// In addition each node compares with one random peer per second, so a lost message or a healed network partition costs a second or two.
// A node that starts compares before it takes checks.
//
// The number of a new revision is one more than the highest that the node can find. Only revisions that are applied at the same time, or on
// two sides of a network partition, compete. Gossip does not carry the revision: a direct message is faster, and the metadata in gossip is
// part of what identifies a connection.
//
//	history.go   the revisions that a node knows, and which policies are in force
//	apply.go     apply, roll back and withdraw
//	spread.go    compare with peers and fetch from them
//	lastgood.go  the policies that a node uses if its own source fails from the start
//	language.go  which peers do not know a word of the policies
//
// The messages between nodes are JSON. The package does not decide checks, and knows other nodes only through Config.Peers.
package policysync
