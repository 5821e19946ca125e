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
// On disk, only the retention period removes records. Memory holds a bounded number of each kind.
// Beyond that, the records of imports are dropped first, and a record of the gap takes their place.
package audit
