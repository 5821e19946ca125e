// Package thresholds notices that a key has used a given share of a quota, and passes one event for each
// key, limit, threshold, period and amount of the quota to the webhook, and another after a reset.
//
// Only a key's owner has its whole usage, and only the node that receives a request has the customer's
// name. So that node watches the key:
//
//  1. A decision or a settlement puts the key on a watch list (watcher.go) and into a journal (journal.go),
//     before the caller gets its answer.
//  2. Twice a second the node reads the quotas of the listed keys (round.go), in one call to each owner,
//     or one to Redis for each strict key. Leased, held and reserved tokens do not count, but keep the key
//     listed for as long as they could reach a threshold.
//  3. For each threshold that is reached it claims the event, writes it to the spool, and marks it as sent.
//     The claim and the mark are a durable bucket (owner.go), so they move with their partition. A claim
//     without a mark expires, and the event is sent again with the same ID.
//
// Thresholds are compared with the usage, and not with its change. So it does not matter what caused the
// usage, and whatever one node misses is found by the next request at any node.
//
// Tokens of leases and allowances count once they are reported as spent, a reservation once it is
// settled or can no longer be, and the prefetched tokens of a strict quota at once. Usage that lasts
// less than a second may cause no event, and with "store: approximate" a reset causes no second one.
// Receivers should ignore an event whose tier is outdated: a settlement uses its reservation's, and a
// strict quota may use an earlier request's, even after a restart.
//
// The package does not decide or delay requests, and does not deliver events: package webhook does.
package thresholds
