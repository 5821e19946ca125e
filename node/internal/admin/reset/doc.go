// Package reset clears the usage of keys wherever it is kept: in the owner's buckets, which replicas and
// disks follow, in Redis, and in the leases, cached denials and fallbacks of all members. It does not
// touch overrides, reservations, request IDs, concurrency slots or the bill, and writes no audit records.
//
// A [Resetter] serves two commands. Reset unblocks a key, and leaves marks so that earlier charges are
// not refunded from later usage (see bucket.Inactive.Reset). Erase is for deleting a customer's data, and
// leaves no trace.
//
// Both ask all members, and the owner among them confirms. A reset takes up to three rounds:
//
//  1. Members return their leases and drop what their fallbacks owe. The owner resets the key, unless
//     tokens are outstanding: those that were spent before the reset would count after it.
//  2. If so, the round is repeated once the leases have come back, and the owner resets in any case.
//  3. If the key had usage, members drop the denials that they have cached in the meantime.
package reset
