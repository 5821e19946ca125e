// Package histogram counts the durations of a node's operations in buckets whose bounds are powers of
// two, and estimates quantiles from them. It does not keep single observations.
package histogram
