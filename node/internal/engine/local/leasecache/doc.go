// Package leasecache holds what the owners of keys have granted this node: leases, whose tokens it
// may spend locally, and deny leases, which declare a bucket empty for a while.
//
// A check tries the Cache first, and is forwarded to the owner only if the Cache cannot decide it.
// The Cache renews leases before they run out, and returns unneeded tokens. If it drops a lease,
// the owner writes the tokens off when the lease expires, so they are never spent twice. The
// package does not know policies, and counts no checks.
//
//	config.go    the dependencies of a Cache
//	cache.go     deciding checks, and processing the owners' answers
//	settle.go    settling reservations that are held in a lease
//	outbox.go    requests waiting to be sent to the owners
//	maintain.go  background renewal, return and eviction
//	returns.go   returning leases while their partition moves
//	report.go    a snapshot for operators
//
// Lock order: a shard of the entries, then a peer's outbox. The functions in Config are called with
// a shard locked, and must not block.
package leasecache
