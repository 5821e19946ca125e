// Package divide splits a limit into shares that are enforced independently: by the nodes of a
// cluster that cannot reach a key's owner, or by the shards of a key in Redis. It does not assign
// the shares.
package divide
