package sim

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// TestLimitsAfterRestart: all nodes leave, and one comes back. It waits for the disks of the others in vain before it decides. From its first
// decision on, keys have the limits that were set for them alone.
func TestLimitsAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLives(t, 1)
		l.begin("n1", "n2", "n3")
		var keys []policy.KeyLimits
		for i := range 60 {
			keys = append(keys, policy.KeyLimits{Policy: "month", Key: fmt.Sprint("k", i), Text: "{limits: [{quota: 50/month}]}"})
		}
		for i, r := range l.get("n1").SetLimits(context.Background(), keys) {
			if r.Err != nil || !r.Kept {
				t.Fatalf("%s: %+v", keys[i].Key, r)
			}
		}
		for _, name := range []string{"n1", "n2", "n3"} {
			l.leave(name)
		}
		l.begin("n2") // which has all overrides on its disk
		began := time.Now()
		for _, k := range keys {
			d := l.ask("n2", k.Policy, k.Key, 0)
			for ; d.Degraded && time.Since(began) < time.Minute; d = l.ask("n2", k.Policy, k.Key, 0) {
				time.Sleep(10 * time.Millisecond)
			}
			if d.Degraded || d.Limit != 50 {
				t.Errorf("%s: %+v, want a limit of 50 by its owner", k.Key, d)
			}
		}
		if time.Since(began) < time.Second {
			t.Error("the node did not wait for other disks, so this test shows nothing")
		}
	})
}
