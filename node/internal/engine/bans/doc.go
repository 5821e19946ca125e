// Package bans has the rules of block_for: where a ban is stored, which denials start one, and what a
// banned request is told. It does not ask owners or Redis; the engine does, before and after it decides
// a request.
//
// A ban is ordinary usage in a bucket of its own, which gains one token per millisecond and holds
// block_for of them (rules.Rule.Ban). Taking all tokens starts the ban. That succeeds only while the
// bucket is full, so neither concurrent nor later requests extend it, and the time until the bucket is
// full again is the rest of the ban. Handoff, replicas, disks, exports and Redis need no other format.
// A change of block_for keeps the usage and the rate, and so the end of every running ban.
//
// To lift a ban, erase the bucket [ID] of the key's bucket, both for its enforced and its shadow limits.
// It is in the same partition, or for a strict policy in Redis under the limits of rules.Rule.Ban. Then
// call Engine.ResetFallback with that ID on every node, which clears its [Cache]. Package reset does so.
package bans
