// Package callers shares a node's connections and concurrent checks fairly among its callers, so
// that no caller can starve the others.
//
// A caller may hold at most as much of a Pool as remains free. So a single caller gets half of the
// pool, two callers get a third each, and a newcomer always finds room.
//
// A caller is identified by its access token, because many machines may share an address and one
// token may be used on many machines. Until a connection presents a token, it is charged to its IP
// address, or for IPv6 to its /64 network, which is what one customer gets.
//
// The package does not validate access tokens, apply rate limits, or revoke what a caller already
// holds.
package callers
