// Package distinct estimates the number of different hashes in a stream, in 512 bytes.
//
// Hashes are spread over 128 slots. A slot keeps its largest hash, and whether it has seen another. So a
// few hashes are counted exactly, and many with a standard error of 9 %. A hash that was added before
// costs one atomic load.
//
// It does not hash: its input must be uniformly distributed.
package distinct
