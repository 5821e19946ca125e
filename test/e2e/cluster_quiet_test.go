package e2e

import (
	"strings"
	"testing"
	"time"
)

// TestQuietCluster logs how long a takeover needs. Lag ends a quiet period, so it needs an idle machine.
func TestQuietCluster(t *testing.T) {
	takesLong(t)
	for name, args := range map[string][]string{"quiet": nil, "quick": {"--failure-timeout", "400ms"}} {
		t.Run(name, func(t *testing.T) {
			all := cluster(t, 3, args...)
			isQuiet := func() bool {
				return strings.Contains(run(t, "status", "--addr", all[0].http).stdout, "--failure-timeout 400ms keeps 0.4 s")
			}
			began := time.Now()
			waitEvery(t, time.Second, "the cluster to be quiet", func() bool {
				return isQuiet() || (args != nil && time.Since(began) > 15*time.Second)
			})
			if args != nil && isQuiet() {
				t.Fatal("the cluster is quiet despite the flag")
			}
			owned := func() (n int) {
				members, _ := all[0].members(t)
				for _, m := range members {
					if m.Status != nil {
						n += m.Status.Partitions
					}
				}
				return n
			}
			partitions, killed := owned(), time.Now()
			all[2].kill(t)
			waitFor(t, "the takeover", func() bool { return owned() == partitions })
			t.Logf("all partitions have an owner after %v", time.Since(killed).Round(10*time.Millisecond))
		})
	}
}
