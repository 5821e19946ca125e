// Package strict is the Redis client for strict limits. It manages connections, spreads groups of
// limits over several servers, and stops calling a slow or unreachable server until it has
// recovered.
//
// A [Client] is a prometheus.Collector of its own metrics.
//
// The package does not decide checks itself, retry failed calls, or provide a fallback if Redis is
// unreachable.
package strict
