package node

import (
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// LimitStats is about one limit of a policy, in all its tiers.
type LimitStats struct {
	Policy, Limit string
	// Denied counts the checks at this node that the limit has denied. Of several limits that deny a check, the one counts that the decision names.
	Denied uint64
	// LatestDenial is the ID of a recent one of them, and LatestTime its time. They are zero without Config.KeepDenials.
	LatestDenial policy.DenialID
	LatestTime   time.Time
	// Keys counts the keys that this node owns by the share of the limit that they have used: under 10 %, under 20 % and so on, and last those that
	// are full. Keys that have used nothing are left out, and so are those of strict limits, which are in Redis.
	Keys [11]int
}

// LimitStats describes all limits of the policies that apply, in the order of the policies' names. Counting keys takes up to some 20 ms. A call looks
// at 250,000 buckets at most, and returns the last complete count. Safe for concurrent use.
func (n *Node) LimitStats() []LimitStats {
	counts, limits := n.census.Counts(n.clock.Now), n.rules.Load().Limits()
	all := make([]LimitStats, len(limits))
	for i, l := range limits {
		all[i] = LimitStats{Policy: l.Policy.Name, Limit: l.Name, Denied: l.Denials.Sum()}
		if d := l.Denials.Latest.Load(); d != nil {
			all[i].LatestDenial, all[i].LatestTime = d.ID, d.Time
		}
		if c := counts[l.Tag]; c != nil {
			all[i].Keys = c.Keys
		}
	}
	return all
}
