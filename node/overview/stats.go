package overview

import (
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// InlineName replaces the policy name in the counts of requests that carry their own limit.
const InlineName = "(inline)"

// PolicyStats counts the checks of one policy at one node. An admitted request counts once for each of
// its policies, and a denied one only for the policy that its decision names.
type PolicyStats struct {
	Policy          string
	Allowed, Denied uint64
	// These count the checks by what decided them. They add up to Allowed + Denied.
	//
	//   - Own: this node, as the owner of the key
	//   - Lease: this node, with tokens leased from the owner
	//   - DenyLease: this node, because the owner reported that it has no tokens for a while
	//   - Sample: the decision of an earlier check was repeated
	//   - Forwarded: another node
	//   - Redis: Redis
	//   - RedisDenial: this node, because Redis had denied a moment before
	//   - Prefetched: this node, with tokens prefetched from Redis
	//   - ByRule: the fallback
	//   - Breaker: the policy's breaker, which an operator has opened
	Own, Lease, DenyLease, Sample, Forwarded, Redis, RedisDenial, Prefetched, ByRule, Breaker uint64
	// ShadowAllowed and ShadowDenied count what limits in shadow mode would have decided. Allowed and
	// Denied do not include them.
	ShadowAllowed, ShadowDenied uint64
	// Queue has the statistics of the policy's queues.
	Queue WaitStats
	// Bans and ShadowBans count what block_for has done for enforced limits, and would have done for
	// limits in shadow mode.
	Bans, ShadowBans BanStats
}

// BanStats counts the bans of a policy at one node.
type BanStats struct {
	// Started counts the bans that requests to this node have started, and Denied the later requests
	// that a ban has denied.
	Started, Denied uint64
}

// WaitStats counts how the queues of a policy have handled the requests of one node.
type WaitStats struct {
	// Waits counts the requests that waited, and Waited is their total waiting time.
	Waits  uint64
	Waited time.Duration
	// Refused counts requests by their policy.Refusal.
	Refused [policy.BreakerByHand]uint64
}

// LimitStats describes one limit of a policy at one node, across all tiers.
type LimitStats struct {
	Policy, Limit string
	// Denied counts the checks that the limit denied. If several limits deny a check, it counts for the
	// one that the decision names.
	Denied uint64
	// Shadow is set if the limit is in shadow mode. ShadowDenied counts the checks that it would have denied.
	Shadow       bool
	ShadowDenied uint64
	// LatestDenial and LatestTime identify a recent denial. They are zero without
	// node.Config.KeepDenials.
	LatestDenial policy.DenialID
	LatestTime   time.Time
	// Keys counts the keys that the node owns by the fraction of the limit that they have used: under
	// 10 %, under 20 % and so on, and last the exhausted ones. It omits unused keys, and those of strict
	// limits, which are in Redis.
	Keys [11]int
	// Queue describes the node's queues for this limit and the limits that are decided together with it.
	// It is set only for the first of those limits.
	Queue *QueueStats
	// Bans is set if the policy has block_for, for the first of its enforced rate limits and quotas, and
	// for the first of those in shadow mode.
	Bans *BannedKeys
}

// BannedKeys counts the keys of a policy that a node owns and that are banned.
type BannedKeys struct {
	// Keys is 0 if the policy is Strict, because Redis then has the bans.
	Keys           int
	Shadow, Strict bool
}

// QueueStats sums the queues of the keys that a node owns.
type QueueStats struct {
	Waiting int64
	// Protects is set if the keys are protected backends. Then InFlight counts their concurrent calls,
	// Limit is the sum of their learned limits, and Open counts those whose breaker is open.
	Protects              bool
	InFlight, Limit, Open int64
}
