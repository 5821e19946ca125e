package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func isQuiet(t *testing.T, d *daemon) bool {
	return strings.Contains(run(t, "status", "--addr", d.http).stdout, "--failure-timeout 400ms keeps 0.4 s")
}

// TestQuietCluster logs how long a takeover needs. Lag ends a quiet period, so it needs an idle machine.
func TestQuietCluster(t *testing.T) {
	takesLong(t)
	for name, args := range map[string][]string{"quiet": nil, "quick": {"--failure-timeout", "400ms"}} {
		t.Run(name, func(t *testing.T) {
			all := cluster(t, 3, args...)
			began := time.Now()
			waitEvery(t, time.Second, "the cluster to be quiet", func() bool {
				return isQuiet(t, all[0]) || (args != nil && time.Since(began) > 15*time.Second)
			})
			if args != nil && isQuiet(t, all[0]) {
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

// TestQuietClusterWithLastRelease also needs an idle machine. The last release would close a connection at a bundle,
// which ends a quiet period.
func TestQuietClusterWithLastRelease(t *testing.T) {
	takesLong(t)
	args := []string{"--policy", file(t, "limits.yaml", burstOf(burst))}
	var nodes []*daemon
	for i, c := range []command{{program: released(t)}, {}, {}} {
		own := append([]string{"--name", fmt.Sprint("n", i+1)}, args...)
		if i > 0 {
			own = append(own, "--join", nodes[0].gossip)
		}
		nodes = append(nodes, c.start(t, own...))
	}
	agreed(t, nodes...)
	quietSeconds := 0
	waitEvery(t, time.Second, "all nodes to stay quiet for 5 s", func() bool {
		if quietSeconds++; slices.ContainsFunc(nodes, func(d *daemon) bool { return !isQuiet(t, d) }) {
			quietSeconds = 0
		}
		return quietSeconds > 5
	})
	client, c := newWeb(t), newTally()
	each("key-", func(key string, node int) {
		a := client.check(t, nodes[node], ask(key))
		c.add(key, a.Allowed, a.Degraded, a.Node)
	})
	c.exact(t, len(nodes))
}
