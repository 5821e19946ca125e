// Package totals stores daily sums of usage events on one node's disk.
//
// A shard is one file with the sums of one process and one UTC day. It has one writer and a version,
// so it can be copied to other nodes without conflicts. Its lines are sorted by policy, subject and
// model, so one subject is found by binary search. Files are only ever replaced as a whole. Memory
// holds nothing but their headers.
//
// It does not know the cluster, or decide where copies go.
package totals
