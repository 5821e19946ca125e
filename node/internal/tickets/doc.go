// Package tickets is the asking side of queues. It keeps a request in the line at the owner of its key, wherever that moves, and remembers the calls
// of protected backends that are under way, with what was learned of them. An owner keeps no copy of its lines: a new one is told all by these.
//
// The package does not know policies, and does not take tokens.
package tickets
