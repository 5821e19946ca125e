// Package history answers reports of usage by day, subject and model from the daily totals of all nodes.
//
// Each node's meter writes its own shards (see package totals). A report lists the shards of all
// members, and has one holder of the newest version of each sum it. A shard is complete if its writer
// holds it or it is final. It is first copied when it is created, so that the loss of a disk leaves
// an unfinished copy as evidence, even if a new node takes the same name. All other members note its ID
// in their own shards, which is evidence even if that copy is lost too.
//
// It does not count anything itself, and does not take part in decisions.
package history
