// Package unspent distinguishes a budget that is spent from one that open reservations hold.
//
// A bucket counts both alike. So after a denial, a Judge asks the key's owner, or Redis, how much of the usage
// is final. It changes only the reason and the retry time, and does not admit anything. Looks list the same readings.
package unspent
