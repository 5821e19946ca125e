// Package coverage finds limits that are configured, but that live traffic never activates.
//
// A policy has needs: the attributes of its conditions and its key, a cost in each of its units, tiers
// that it knows, and reservations for its concurrency limits. A [Watcher] samples the requests of one
// node, and records which needs they meet and miss. A need that requests miss and no node has seen met
// is a gap. A policy that no request could be meant for has no misses, and so no gaps.
//
// Requests that match no policy are grouped by their shape, and compared with the policies to find the
// nearest. The [Cause] of the difference tells a likely mistake from traffic for which no limit is meant.
//
// A request that is not sampled costs one atomic load. The package keeps the names of attributes, units
// and tiers, and Envoy's domains, but no keys or other values. It does not contact other nodes:
// package inspect does.
package coverage
