// Package counters keeps the counters of rate limiter libraries that use the Redis listener. Each
// counter lives at the owner of its key. If a policy names the key (redis_keys), a hit must pass that
// policy too.
//
// The package does not speak the Redis protocol: see transport/resp.
package counters
