// Package lossguard finds out whether a policy edit detaches state which exists.
//
// Package review tells from two texts what an edit could detach. Only if it finds something does a
// Guard search the cluster, so the cost of a harmless edit does not depend on the number of
// customers. Check refuses an edit before it applies, also if its search is incomplete. Affected
// decides afterwards whether a loss is worth a warning.
//
// review.Guarded selects the losses that can refuse an edit. They do so if a key has a used quota, a balance,
// an override or the tier in question, or if the node cannot tell: for quotas in Redis, or if it has missed
// a partition. The rest depends on how the edit arrives:
//
//   - By policy apply, withdraw or their routes, it is refused with status 409. The reply to an accepted edit
//     lists its losses and notes.
//   - From a daemon's file, etcd or Consul, it is refused and retried at least once a minute. The
//     last good policies stay, or those of a peer, and drossel doctor fails. A daemon that starts
//     without a disk compares its file with a running peer's.
//   - With --accept-loss, or as a rollback, it is applied and reported.
//   - From an embedded node's file or SetPolicies, it is applied and logged. If a key is affected,
//     drossel doctor warns until the edit is undone, or for 24 hours.
package lossguard
