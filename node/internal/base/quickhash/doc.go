// Package quickhash hashes short strings in a few nanoseconds, to select a cache slot.
//
// It does not use a secret, so a client can construct collisions. Use it only where a collision
// costs no more than a cache miss.
package quickhash
