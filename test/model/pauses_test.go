package model

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// pauseKey pauses a user's key of a policy.
type pauseKey struct {
	Via, Policy int
	User        string
	For         time.Duration
}

func (s pauseKey) run(r *runner) {
	req := r.request(call{Policy: s.Policy, User: s.User})
	asked := policy.Request{Policy: req.Policy, Attributes: productRequest(req).Attributes}
	got, err := r.product.via(s.Via).Pause(r.ctx, asked, s.For)
	if want, left := r.model.Pause(req, s.For); r.compareError(err, want) && got != left {
		r.fail(fmt.Errorf("paused for %v, want %v", got, left))
	}
}

// pauseDifference is difference for an answer whose key is held back, or is said to be paused.
func pauseDifference(got policy.Decision, want Answer) string {
	switch {
	case (got.Refusal == policy.Paused) != slices.Contains(want.Paused, got.Policy):
		return "Refusal"
	case got.Remaining != 0:
		return "Remaining"
	}
	return ""
}

func pausable(p *Policy) { p.Pausable = true }

// pauseSequences mixes pauses, and the short waits that end them, with the usual requests.
func pauseSequences(t target) *rapid.Generator[sequence] {
	return rapid.Custom(func(rt *rapid.T) sequence {
		g := &generator{t: rt, target: t, on: featureSet{}.with(looks, batches, refunds, requestIDs, extensions, resets)}
		g.on[reports], g.on[restarts] = t != onSingle, t != onSingle
		g.on[joins], g.on[leaves] = t == onCluster, t == onCluster
		c := userPolicy(
			pick(g, tokenRate("a", "100/s"), tokenRate("a", "700/min"), tokenQuota("a", 500)),
			pick(g, Limit{Name: "b", Rate: "3/s", Sliding: true}, Limit{Name: "b", Rate: "50/d"}, requestQuota("b", 50)),
		)
		if g.chance(50) {
			c = withOrg(c, tokenRate("c", "40/s"))
		}
		c = with(c, pausable)
		g.history = history{c, c}
		seq, requests := on(t, c), g.operations()
		for range 80 {
			var s step
			switch g.intn(12) {
			case 3:
				s = pauseKey{g.via(), g.intn(2), g.user(), pick(g, time.Second, time.Second/2, 2*time.Second, 2*time.Hour)}
			case 2, 4, 5:
				s = pass{pick(g, time.Second/2, time.Second, time.Second/10)}
			default:
				s = pick(g, requests...)()
			}
			if s != nil {
				seq.Steps = append(seq.Steps, s)
			}
		}
		return seq
	})
}

func TestRandomPauses(t *testing.T) {
	for target, count := range map[target]int{onSingle: 20, onNode: 3, onCluster: 1} {
		for seed := range max(machine.Trim(1, count), *explore) {
			t.Run(fmt.Sprint(target, "/", seed), func(t *testing.T) { replay(t, pauseSequences(target).Example(seed)) })
		}
	}
}

func TestOnlyExpiredReservationsWaitForAPause(t *testing.T) {
	replay(t, on(onSingle, with(userPolicy(tokenRate("a", "10/s")), pausable),
		reserve{Label: 1, User: "ann", Tokens: 1, Life: 10 * time.Second},
		reserve{Label: 2, User: "ann", Tokens: 1, Life: 10 * time.Second},
		pauseKey{User: "ann", For: time.Minute}, begin{Of: 1}, extend{Of: 1, Tokens: 3}, pass{11 * time.Second}, begin{Of: 2}))
}

func TestPauseSurvivesMovesAndRestarts(t *testing.T) {
	c, paused := with(userPolicy(tokenRate("a", "10/s")), pausable), pauseKey{User: "ann", For: 5 * time.Second}
	replay(t, on(onCluster, c, paused, join{}, tokens(1), leave{0}, tokens(1), leave{1}, tokens(1), restart{}, tokens(1),
		pass{5 * time.Second}, tokens(1), tokens(1)))
	replay(t, on(onNode, c, paused, restart{}, tokens(1), restart{Export: true}, tokens(1)))
}
