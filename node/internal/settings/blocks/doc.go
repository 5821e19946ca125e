// Package blocks replicates the blocked networks to all nodes of a cluster, as a sharded [cluster.Set]
// that the set of breakers carries. It has no goroutine, and sends nothing while the nodes agree.
//
// Each node keeps the latest change of each network: the higher number wins. A block ends by each node's
// own clock, without a message. A block that has ended or was removed stays as a tombstone for as long as
// an earlier version of it could apply, so that a node that missed the change cannot bring that back.
// Only a block without an expiry therefore leaves a permanent tombstone. Each shard keeps its latest
// maxTombstones, which is about 30,000 in all.
//
// A named list is one record with all its networks, and the latest import or removal wins. Nodes compare
// the lists without their networks, and fetch those that are newer. Lists are apart from the blocks that
// were added by hand, and never change those. A listed network takes about 30 bytes at each node, or 40
// for IPv6.
//
// All spellings of a network are one block: see [Canonical]. A block of a part of an IPv6 /64 also
// denies the checks that have only the /64, which is a middleware's default key. That is not so for
// other masked networks, such as a /24 from Envoy.
//
// The package does not deny requests: it passes an [Index] to Config.Use.
package blocks
