package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// The cluster is off for a third of a large sliding window, and one node starts late.
func TestLateDiskKeepsSlidingWindow(t *testing.T) {
	set, err := policy.Parse("limits.yaml", []byte(quotasYAML+
		"  window: {key: [k], consistency: direct, limits: [{algorithm: sliding_window, rate: 5000/h}]}"))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		l := newQuotasAt(t, 1, fiveNodes[:3], func(c *node.Config) { c.Policies = set })
		l.useAll("n1", "window", 1200)
		time.Sleep(2 * time.Second)
		l.kill()
		time.Sleep(20 * time.Minute)
		l.begin("n1", "n2")
		time.Sleep(2 * time.Second)
		l.wantUsed("n1", "window", 1200)
		l.start("n3")
		time.Sleep(5 * time.Second)
		l.wantUsed("n1", "window", 1200)
	})
}
