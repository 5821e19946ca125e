// Package quickhash hashes short texts in a few nanoseconds, to pick a slot of a cache.
//
// It does not use a secret, so a client can choose texts that collide. Use it only where a collision costs a miss of the cache, and nothing else.
package quickhash
