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

// The commit of a key that has room for ampleChecks more such checks is batched for longer: see
// node/internal/engine/DESIGN.md.
const (
	ampleChecks        = 64
	batchedCommitDelay = maxLatency + 20*time.Millisecond
)

// noteCommit records an admitted check. Even that of one key has a commit, if its ban or the limit on
// invalid API keys is asked at the same time.
func (r *runner) noteCommit(req Request, limits []demand) {
	mayLag := r.seq.RunningClock && len(r.history.current.split(req)) > 1
	if mayLag {
		r.commits = append(r.commits, commit{r.model.now, limits})
	}
	if r.seq.Target != onCluster || r.hasLeases() { // the times of leased keys are not compared
		return
	}
	isAmple := func(d demand) bool { return d.remaining(d.least)/ampleChecks >= max(d.cost, 1) }
	if !mayLag || slices.ContainsFunc(limits, isAmple) {
		r.committed = time.Now().Add(batchedCommitDelay)
	}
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

func TestDrainAfterBatchedCommit(t *testing.T) {
	config := with(userPolicy(tokenRate("a", "30001/d")), func(p *Policy) { p.BlockFor = 15 * time.Minute })
	for via := range 3 {
		seq := on(onCluster, config,
			check{Label: 1, Via: via, User: "eve", Tokens: 7}, setLimit{Limit: tokenRate("a", "30001/h")})
		replay(t, seq)
		seq.BackToBack = true
		seq.RunningClock = true
		replay(t, seq)
	}
}
