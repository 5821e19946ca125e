package model

import (
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// setBan changes block_for, or removes it if For is 0.
type setBan struct {
	Policy int
	For    time.Duration
}

func (s setBan) run(r *runner) { r.edit(s) }

func (s setBan) change(c *Config, _ Config) { c.policy(s.Policy).BlockFor = s.For }

// blockFor returns 0 where leases may deny early, because the model cannot tell which keys that bans.
func (g *generator) blockFor() time.Duration {
	if !g.sometimes(bans, 85) || g.hasLeases() {
		return 0
	}
	return pick(g, time.Second, 5*time.Second, time.Minute, 15*time.Minute, 48*time.Hour)
}

func (g *generator) setBan() step { return setBan{g.intn(2), g.blockFor()} }

// banDifference is difference for an answer whose key is banned, or is said to be.
func banDifference(got policy.Decision, want Answer) string {
	switch {
	case (got.Refusal == policy.Banned) != slices.Contains(want.Banned, got.Policy):
		return "Refusal"
	case got.Remaining != 0:
		return "Remaining"
	case got.ResetAfter == 0:
		return "ResetAfter"
	}
	return ""
}

func bannedFor(d time.Duration) Config {
	return with(userPolicy(tokenRate("a", "10/s")), func(p *Policy) { p.BlockFor = d })
}

func TestBanKeepsItsEndWhenBlockForChanges(t *testing.T) {
	machine.Heavy(t)
	for _, next := range []time.Duration{0, time.Second, time.Hour} {
		everywhere(t, bannedFor(time.Minute), tokens(10), tokens(1), pass{10 * time.Second},
			setBan{For: next}, tokens(1), pass{10 * time.Second}, tokens(1), rollback{}, tokens(1),
			setBan{For: next}, pass{40 * time.Second}, tokens(10), tokens(1))
	}
}

func TestAdmittedRequestsContinueDuringABan(t *testing.T) {
	again := reserve{Label: 2, User: "ann", Tokens: 2, ID: "reserved"}
	everywhere(t, bannedFor(time.Minute), checkWithID, again, tokens(8), pass{time.Second},
		checkWithID, again, check{User: "ann", Tokens: 1, ID: "new"},
		begin{Of: 2}, extend{Of: 2, Tokens: 4}, settle{Of: 2, Tokens: 9}, refund{Of: 1}, tokens(1))
}

func TestBanSurvivesMovesAndRestarts(t *testing.T) {
	banned := []step{tokens(10), tokens(1)}
	replay(t, on(onCluster, bannedFor(time.Hour),
		append(banned, join{}, tokens(1), leave{0}, tokens(1), leave{1}, tokens(1), restart{}, tokens(1))...))
	replay(t, on(onNode, bannedFor(time.Hour), append(banned, restart{}, tokens(1), restart{Export: true}, tokens(1))...))
}
