package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestDurable: what was taken of monthly quotas survives the end of all nodes, by SIGTERM and by SIGKILL, in another order and with one disk
// lost: but for what was taken since the last write.
func TestDurable(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	for _, how := range []string{"SIGTERM", "SIGKILL"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			x, client := newDurable(t), newWeb(t)
			x.begin(t, 0, 1, 2)
			const keys = 60
			taken, random := map[string]int64{}, machine.Rand(t, 1)
			take := func() {
				for i := range keys {
					key := fmt.Sprint("customer-", i)
					cost := 1 + random.Int64N(9)
					if a := client.check(t, x.nodes[i%3], map[string]any{"policy": "spend", "key": key, "cost": cost}); !a.Allowed || a.Degraded {
						t.Fatalf("%s: %+v", key, a)
					}
					taken[key] += cost
				}
			}
			take()
			written := map[string]int64{}
			if how == "SIGTERM" {
				take()
				for _, i := range []int{1, 0, 2} {
					x.nodes[i].terminate(t)
				}
				for key, n := range taken {
					written[key] = n
				}
			} else {
				for key, n := range taken {
					written[key] = n
				}
				x.awaitWrites(t)
				take()
				for _, d := range x.nodes {
					d.kill(t)
				}
			}
			if err := os.RemoveAll(x.dirs[1]); err != nil {
				t.Fatal(err)
			}
			x.begin(t, 2, 1, 0)
			extra, most := int64(0), int64(0)
			for key, all := range taken {
				is := 1000 - x.left(t, client, key)
				if is > all || is < written[key] {
					t.Errorf("%s: %d count as taken, want %d, or at least the %d that were written", key, is, all, written[key])
				}
				extra += all - is
				most += all - written[key]
			}
			t.Logf("%d keys; extra %d of up to %d that were taken since the last write", keys, extra, most)
		})
	}
}

// TestDiskFull: where nothing can be written checks go on, the node shouts, and says when it can write again.
func TestDiskFull(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	dir := smallDisk(t)
	client := newWeb(t)
	d := start(t, "--data-dir", dir, "--policy", file(t, "limits.yaml", durablePolicies))
	ballast := filepath.Join(dir, "ballast")
	full := exec.Command("dd", "if=/dev/zero", "of="+ballast, "bs=4096")
	full.Run() // it ends when there is no space left
	spend := func(n int) {
		t.Helper()
		for i := range n {
			a := client.check(t, d, map[string]any{"policy": "spend", "key": fmt.Sprint("customer-", i)})
			if !a.Allowed || a.Degraded {
				t.Fatalf("%+v", a)
			}
		}
	}
	spend(500)
	waitFor(t, "the node to shout", func() bool { return strings.Contains(d.stderr.String(), "DURABLE LIMITS ARE NOT ON DISK") })
	spend(500)
	if n := client.metrics(t, d)["drossel_durable_write_failures_total"]; n < 1 {
		t.Errorf("%v failures are counted", n)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "all to be on disk again", func() bool { return strings.Contains(d.stderr.String(), "durable limits are on disk again") })
	d.kill(t)
	d = start(t, "--data-dir", dir, "--policy", file(t, "limits.yaml", durablePolicies))
	x := durable{nodes: [3]*daemon{d}}
	if left := x.left(t, client, "customer-7"); left != 998 {
		t.Errorf("%d are left, want 998", left)
	}
}
