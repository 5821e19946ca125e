// Package redis is an implementation detail of Drossel: it decides strict limits in Redis, with one
// atomic script call per group of limits: either all limits of the group admit the request, or
// nothing is consumed. To use strict limits, import node/strict.
//
// The script uses the exact arithmetic of package bucket and the clock of the Redis server, which
// counts microseconds. It stores the state of each limit, decides whether all limits admit the
// request, and returns the states from before the charge. [Ask.Read] then computes the decision
// from these states with package bucket. A Redis key expires when all its limits are full again.
//
// The package does not manage connections, retry calls, or provide a fallback if Redis is
// unreachable.
package redis
