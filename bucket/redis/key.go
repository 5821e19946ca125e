package redis

import (
	"encoding/hex"
	"slices"
	"time"
)

// Key returns the Redis key of the group, "drossel:{id}:policy", with the group's ID in
// hexadecimal. The ID is the hash tag that selects the slot in Redis Cluster. Unlike the user's
// key, it is never empty and contains no braces, so groups spread evenly and all keys of a group
// share a slot.
func (a *Ask) Key() string {
	b := a.ID.Bytes()
	return "drossel:{" + hex.EncodeToString(b[:]) + "}:" + a.Policy
}

// Keys returns all keys that Redis may hold for the group at the given Unix time in nanoseconds.
// For an approximate request, these are the counters of every window that a node may be using,
// allowing for clock skew.
func (a *Ask) Keys(unix int64) (keys []string) {
	if !a.Approximate {
		return []string{a.Key()}
	}
	for _, at := range []int64{unix - int64(counterGrace), unix, unix + int64(time.Second)} {
		for _, c := range a.Counters(at) {
			if !slices.Contains(keys, c.Key) {
				keys = append(keys, c.Key)
			}
		}
	}
	return keys
}

// ProbeKey is a key that no group uses. Write it to test whether a server accepts writes.
const ProbeKey = "drossel:probe"
