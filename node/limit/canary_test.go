package limit_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
)

func TestCanaryKeepsItsLimitsToItself(t *testing.T) {
	machine.Sweep(t)
	cluster := limit.Cluster{Gossip: "127.0.0.1:0", Deadline: time.Minute, FailureTimeout: time.Minute}
	older := policyFile(t, strings.Replace(twoAnHour, "2/h", "5/h", 1))
	if err := os.Chtimes(older, time.Time{}, time.Now().Add(-48*time.Hour)); err != nil {
		t.Fatal(err)
	}
	stable := open(t, limit.Config{File: older, Policy: "api", Cluster: cluster})
	cluster.Join = []string{stable.Node().GossipAddr()}
	canary := open(t, limit.Config{File: policyFile(t, twoAnHour), Policy: "api", Cluster: cluster})

	for i, step := range []struct {
		at        *limit.Limiter
		remaining int64
	}{{canary, 1}, {stable, 3}, {stable, 2}} {
		if d := must(step.at.Check(t.Context(), limit.Request{Key: "ann"})); !d.Allowed || d.Remaining != step.remaining {
			t.Errorf("check %d: %+v, want %d remaining", i, d, step.remaining)
		}
	}
}
