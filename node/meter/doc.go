// Package meter turns what was admitted into usage events for a billing system.
//
//	Add, Record ------------> interval --(each minute)--> spool --> Sink
//	Await --(Resolve)------/  in memory,                  on disk
//	                          and its journal
//
// Open a Meter, give it to a node as node.Config.Meter, and close it after the node.
// cmd/drossel/docs/guides/billing.md is the manual, and DESIGN.md has the reasons and formats.
//
// The files, in the order in which usage meets them:
//
//	count.go, once.go         usage comes in: at once, or when it is certain that no other node counts it
//	interval.go, journal.go   the sums of one interval, and what a crash leaves of them
//	event.go, spool.go        events, and the files in which they wait
//	volume.go                 their sums, for monitoring
//	sink.go, send.go, file.go delivery, and the sinks that need no network
//	verify.go                 reading events back
//
// Meter.flushMu is taken before Meter.mu. The lock of a journal is taken without Meter.mu.
//
// The package does not know policies or nodes, and has no network code: packages kafka and billing have those sinks.
package meter
