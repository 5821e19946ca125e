// Package custody decides whether the owner of a partition has all its settings: the overrides, API
// keys, customer records and top-ups that were ever confirmed.
//
// A partition that was taken over without a current copy gets a mark, and its settings are unknown.
// Its owner then asks all nodes what their disks held, loads their usage and entries, and removes
// the mark once it can prove that no confirmed change is missing. DESIGN.md has the rules.
//
//	mark.go     the mark, which moves with its partition
//	record.go   what a node persists about its own disk
//	damage.go   a disk that has lost entries, or missed writes
//	proof.go    the rules, as pure functions
//	tracker.go  the events that set a mark or change the record
//	resolve.go  the rounds that ask other nodes and remove marks
//
// The package does not store entries, and does not merge them.
// Package keystore stores them, and refuses what a mark forbids.
package custody
