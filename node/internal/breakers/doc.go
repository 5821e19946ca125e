// Package breakers distributes the breakers that operators open and close to all nodes of a cluster.
//
// Each node keeps the latest change of each policy's breaker. The change with the higher number wins. A closed breaker is kept too, so that a node
// that was away can't open it again. A node that makes a change sends it to all peers at once. In addition each node compares with one random peer per
// second, and with all peers when it starts.
//
// One kind of message does all that. It has the digest of the sender's breakers, and changes that the receiver may lack. If the digests differ, the
// answer has all breakers of the receiver.
//
// The package does not deny requests: it tells Config.Use which breakers are open.
package breakers
