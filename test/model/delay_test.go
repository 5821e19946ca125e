package model

import (
	"slices"
	"testing"
	"time"
)

// The cost of a check with several keys starts to drain or expire when its commit reaches the owner.
// With sequence.RunningClock, that is up to maxCommitDelay after the answer.

// maxCommitDelay includes the time for which a commit waits for other messages to share a frame with.
const maxCommitDelay = maxLatency + time.Millisecond

// A commit is that of an admitted check with several keys.
type commit struct {
	at     time.Time
	limits []demand
}

// allowForCommits is called before d passes. It raises the upper bound of each bucket whose commit may
// be on its way by what drains meanwhile.
func (r *runner) allowForCommits(d time.Duration) {
	delays := map[*counter]time.Duration{}
	for _, sent := range r.commits {
		for _, l := range sent.limits {
			for _, c := range r.model.usage[l.id] {
				delays[c] = max(delays[c], min(d, maxCommitDelay-r.model.now.Sub(sent.at)))
			}
		}
	}
	for c, delay := range delays {
		c.most = plus(c.most, c.drains(delay))
	}
}

// isCommitExpiring reports whether a sliding window may or may not still count a commit.
func (r *runner) isCommitExpiring() bool {
	return slices.ContainsFunc(r.commits, func(sent commit) bool {
		for _, period := range periods {
			if over := r.product.clock.time().Sub(sent.at) - period; over >= 0 && over <= maxCommitDelay {
				return true
			}
		}
		return false
	})
}

// commitDelay returns how much later than in the model a charge of these limits may expire.
func (r *runner) commitDelay(limits ...demand) time.Duration {
	if len(r.commits) > 0 && slices.ContainsFunc(limits, func(d demand) bool { return d.limit.Sliding }) {
		return maxCommitDelay
	}
	return 0
}

func TestTimePassesDuringCommit(t *testing.T) {
	seq := backToBackOn(onCluster, withOrg(userPolicy(slidingTokens("12/s")), tokenRate("a", "100/h")),
		atEveryNode(func(via int) []step {
			c := check{Label: 1 + via, Via: via, User: "ann", Tokens: 5}
			return []step{c, pass{time.Millisecond}, c, c, pass{time.Millisecond}, refund{Of: c.Label}, pass{2 * time.Second}}
		})...)
	seq.RunningClock = true
	replay(t, seq)
}
