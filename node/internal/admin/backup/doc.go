// Package backup reads the durable state of a running cluster. Package node/store writes it to a file.
//
// One node requests each partition from its owner, in pages that are ordered by ID. An owner keeps no
// state between pages, so a partition may move at any time: the next owner continues after the same
// ID. If a page cannot be read within pageTimeout, the backup fails and its file stays unchanged. It
// also fails after a partition has lost its owner and its replica, until they start or are removed.
//
// Nothing is frozen. Settings are saved as they were at the start, and each key as it was at some
// instant during the backup. So the backup has all that was confirmed before it began, but a
// concurrent request may be counted for only some of its keys. Leased tokens count as spent, and a
// fallback's usage is saved once it has reached the owner.
//
// The package does not restore backups: node/store imports them.
package backup
