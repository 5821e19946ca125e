// Package breakers replicates the manual circuit breakers of policies to all nodes of a cluster, as
// a [cluster.Set].
//
// Each node keeps the latest change of each policy's breaker: the higher number wins. A closed
// breaker stays as a tombstone, so that a node that missed the change cannot reopen it.
//
// A temporary change carries its expiry and the state that follows, so each node ends it by its own
// clock, without a message.
//
// The same records say which limits an operator has turned off: see [OffName].
//
// The package does not decide requests: it reports the open breakers to Config.Use, and the limits that are
// off to Config.UseOff.
package breakers
