// Package backup reads the durable state of a running cluster. Package node/store writes it to a file.
//
// One node requests each partition from its owner, in pages that are ordered by ID. An owner keeps no
// state between pages, so a partition may move at any time: the next owner continues after the same
// ID. Nothing is frozen, and each key is read once, at some instant during the backup.
//
// The package does not restore backups: node/store imports them.
package backup
