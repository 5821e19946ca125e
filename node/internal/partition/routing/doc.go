// Package routing keeps a node's routing table and its connections in step with the cluster's members.
//
// In a dynamic cluster the ownership protocol decides who owns each partition, and the Router publishes
// its result. Where members are fixed, the Router places the partitions itself. It also joins the seeds,
// and takes the node through joining and leaving. The package does not move buckets: package partition
// does.
//
// Lock order: Router.mu is taken only where members are fixed, and before the lock of the peers.
package routing
