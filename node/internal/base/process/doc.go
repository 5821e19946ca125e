// Package process reports the facts about the running process that a node's defaults depend on.
//
// It does not change any setting of the Go runtime, which belongs to the embedding program.
package process
