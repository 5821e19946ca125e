// Package rules compiles policies into the form that checks use. A check looks up a Plan, which
// holds everything that the policy specifies for the request.
//
//	set.go        a compiled set of policies, with one Rule per policy
//	active.go     the current Set, and recently replaced ones
//	match.go      which rules and plans apply to a request
//	plan.go       a list of limits, with its costs and its decision fields
//	variant.go    finding a request's plan again, by tier and billing day
//	overrides.go  plans for keys with overrides
//	fallback.go   what decides if a key's owner is unreachable, and this node's local share
//	answers.go    combining the decisions of several plans
//	refunds.go    which limits a refund applies to after a policy change
//	breaker.go    manual circuit breakers
//	off.go        which limits of a plan an operator has turned off
//	keycache.go   cached bucket IDs of hot keys
//	sampler.go    policies that decide only one check in N
//	counts.go     check counters per policy
//
// A Set is immutable and is replaced as a whole. The mutable state behind a Plan (counters, caches,
// shares) has its own locks, which are never nested. The package does not decide checks, and holds
// no buckets or cluster state.
package rules
