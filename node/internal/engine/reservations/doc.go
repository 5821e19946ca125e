// Package reservations handles everything that follows the admission of a reservation: it issues the
// ID, begins, extends, settles and cancels, and keeps the owners of the keys informed.
//
// An ID carries all that is needed to settle, so any node can. Each change becomes an idempotent
// [Update] for the owner of each key, or for Redis:
//
//   - The outbox retries an update until it is acknowledged, and replays recent ones to a new owner,
//     whose replica may lack them. It also renews the concurrency slots of running requests.
//   - A lease-backed reservation stays at this node for up to a second, and needs no message.
//     Other nodes relay their callers' changes to this one.
//
// The package does not decide whether a reservation is admitted: the engine does.
//
// Lock order: a shard of the lease-backed reservations, then the lease cache. The locks of the outbox
// and the relay are not held while anything is sent.
package reservations
