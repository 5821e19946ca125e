// Package credits encodes the top-ups of a key. They are appended to the stored text of its override, so that
// one conditional write changes the sum and records the payment's ID, and so that they are replicated,
// persisted and backed up with it. A check under an outdated sum is retried like one under an outdated override.
//
// The package does not count usage. That is in the key's bucket, whose burst package rules raises by the sum.
package credits
