// Package denials remembers the denials of one node, and who has used up keys that were beyond half of a limit. Its memory is bounded: the oldest
// records make room. Each shard has a lock, under which nothing else is called.
//
// The package does not ask other nodes, and has no clock or goroutine: the node gathers the records when somebody asks why.
package denials
