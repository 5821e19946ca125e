// Package readings reads the usage of a key from its owner or from Redis, for reports and for bans.
//
// It does not decide requests. A look would apply its limits to the key, and its verdict has only what remains. A
// reading changes nothing, and includes debt.
package readings
