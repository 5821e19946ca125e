// Package tokensync replicates access tokens to all nodes of a cluster, as a [cluster.Set].
//
// Tokens are created and revoked but never edited, so two nodes converge by taking the union of
// their records, in which a revocation wins (see access.Book).
//
// The package does not authenticate callers.
package tokensync
