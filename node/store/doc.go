// Package store persists the state that a node needs after a restart: its name, the cluster's
// members and version, policy revisions, per-key overrides, access tokens and the audit log. It
// also holds the usage of durable limits, which then survives a restart of all nodes at once.
//
// A store is one bbolt database, drossel.db, and append-only journals of bucket groups. They are in
// the node's data directory, which only one process may use at a time. A write is synced to disk
// before its method returns. Records have checksums: a damaged file is moved aside, and its intact
// records are preserved.
//
// The package does not decide which revision applies, when to write, or whether a persisted group
// is still valid. Package node does.
package store
