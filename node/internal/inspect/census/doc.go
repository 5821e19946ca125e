// Package census counts the keys of a table by how much of each limit they have used. It scans the
// table only on demand and pauses between batches, so it takes less than 1% of a core however many
// keys there are.
//
// It does not know the names of keys.
package census
