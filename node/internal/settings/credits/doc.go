// Package credits encodes the top-ups of a key. They are appended to the stored text of its override, so that
// one conditional write changes the sum and records the payment's ID, and so that they are replicated,
// persisted and backed up with it. A check under an outdated sum is retried like one under an outdated override.
//
// Release 0.4 kept only the last 32 to 100 payment IDs of a key. If a key has dropped some, each
// top-up returns a warning until it has stored 1,000, because a replayed payment looks like a new
// one.
//
// A side of a network partition that continues without a quorum admits nothing and refuses top-ups.
// After two partitions in a row, a settled reservation can stay charged with its reserved amount.
//
// The package does not count usage. That is in the key's bucket, whose burst package rules raises by the sum.
package credits
