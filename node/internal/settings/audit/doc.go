// Package audit records the administrative changes made through one node: when, by whom, from
// where, and with what outcome.
//
// Each node keeps its own records, on disk if it has a Store. Records are not replicated, because
// they must be written even while no other node is reachable. A reader queries all nodes and sorts
// by time. Only a node that leaves hands its unpersisted records to a peer. The package does not
// contact other nodes itself.
//
// A change never fails because its record cannot be written. The record stays in memory, an error
// is logged, and the next write includes it.
//
// Changes of files, etcd and Consul are recorded under the name of their source, if the node was
// running. Rejected changes and secrets are not recorded, and hashed attributes appear as "...". An
// import adds one record for each key that it changes, and only counts the others.
//
// On disk, only the retention period (--audit-retention) removes records. Without a disk, or while it
// is full, memory holds maxInMemory records of each kind, which a crash loses. Beyond that, the
// records of imports are dropped first, and an audit.gap takes their place, of which drossel audit
// warns.
package audit
