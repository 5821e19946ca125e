package sim

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// TestFailureTimeout: the keys of a crashed node are decided again after the timeout, and not before.
func TestFailureTimeout(t *testing.T) {
	for timeout, want := range map[time.Duration]time.Duration{0: 400 * ms, 3 * time.Second: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			l := newLives(t, 1)
			configure := l.change
			l.change = func(c *node.Config) {
				configure(c)
				c.FailureTimeout, c.Deadline = timeout, 20*ms
			}
			l.begin("n1", "n2", "n3")
			time.Sleep(2 * time.Second)
			l.crash("n3")
			degraded := func() bool {
				return slices.ContainsFunc(l.askAll("n1", "month", 0), func(d policy.Decision) bool { return d.Degraded })
			}
			if time.Sleep(want - 150*ms); !degraded() {
				t.Errorf("timeout %v: taken over too early", timeout)
			}
			if time.Sleep(250 * ms); degraded() {
				t.Errorf("timeout %v: not taken over in time", timeout)
			}
		})
	}
	set, _ := policy.Parse("limits.yaml", []byte(quotasYAML))
	for timeout, valid := range map[time.Duration]bool{-1: false, 100 * ms: false, 400 * ms: true, time.Minute: true, time.Hour: false} {
		if err := (node.Config{Policies: set, FailureTimeout: timeout}).Validate(); errors.Is(err, node.ErrConfig) == valid {
			t.Errorf("timeout %v: %v", timeout, err)
		}
	}
}
