// Package pauses stores the pauses of keys, and spaces a key's requests after its pause. It does not
// change the key's own buckets.
//
// A waiting caller waits out a pause that ends within its deadline and the policy's max_wait. For an
// inline limit, that needs no queue. What was admitted continues: reservations, repeated request IDs,
// and the turns of a pacer. Unlimited and exempt requests are not paused. Leases and allowances are
// recalled, and Go clients get no leases of pausable policies. resume.go has the rules for the time
// after a pause.
//
// A pause is usage in a durable group of its own, in the partition of its key. So it is replicated,
// handed off and persisted like a ban. Both limits of the group drain one token a nanosecond. The usage
// of the first is the rest of the pause. That of the second is the time until the next request may
// follow, plus maxCredit.
//
// Unlike a ban, a pause is enforced by the key's owner. Every inline limit can be paused, and its checks
// must not pay for a second question. While a node stores no pause, they cost it two atomic loads.
//
// Other nodes cache the end of a pause. They then leave their leases unused, deny while the owner is
// unreachable whatever the fallback is, and restore the pause if they take over before it was replicated.
//
// A merge after a takeover adds the usage of both owners. If each side of a split cluster has paused a
// key, it may therefore be held back for the sum of both pauses, plus maxCredit.
package pauses
