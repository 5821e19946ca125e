// Package denials records a node's recent denials, so that they can be explained later. For keys
// that have used more than half of a limit, it also tallies who consumed the tokens. Memory is
// bounded by evicting the oldest records. Each shard has its own lock, under which no other code is
// called.
//
// The package does not query other nodes, and has no clock or goroutine. The caller collects the
// records of all nodes when it explains a denial.
package denials
