package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestMemoryFollowsTheLimit has each of 500,000 customers call each of three daemons, which have the table and
// the GOMEMLIMIT of a container with 512 MiB.
func TestMemoryFollowsTheLimit(t *testing.T) {
	takesLong(t)
	scale := customerScale{quotas: 500_000, apiKeys: 500_000, partitions: 1021, tableMiB: 99, memoryMiB: 512}
	c := newCustomerCluster(t, scale, file(t, "secret", strings.Repeat("s", 32)), 3)
	c.args[slices.Index(c.args, "--usage-interval")+1] = "1m" // the default
	c.args[slices.Index(c.args, "--policy")+1] = file(t, "paid.yaml", `version: 1
api_keys: {required: true}
customers: {attribute: user}
policies:
  plan: {key: [user], limits: [{quota: 1M/year}], usage: true}
`)
	l := newCustomerLedger(t, scale)
	c.start(0, 1, 2)
	c.settle()
	peakMiB := watchAnonymousMemory(t, c.nodes)
	c.run("api-key", "import", l.apiKeyFile(), "--addr", c.nodes[0].http)
	const callers = 6
	var calls sync.WaitGroup
	for caller := range callers {
		calls.Go(func() {
			for first := caller * customerBatch; first < scale.quotas && !t.Failed(); first += callers * customerBatch {
				for _, d := range c.nodes {
					l.consume(d, first, customerBatch)
				}
			}
		})
	}
	calls.Wait()
	l.verifyCounts("the calls", c.nodes[0])
	t.Logf("peak anonymous memory: %d MiB", peakMiB.Load())
	if peak := int(peakMiB.Load()); peak == 0 || peak > scale.memoryMiB {
		t.Errorf("want at most %d MiB", scale.memoryMiB)
	}
}

// watchAnonymousMemory samples the memory for which a container is killed. The RSS also has the mapped pages of
// the program and the database, which the kernel reclaims first.
func watchAnonymousMemory(t *testing.T, nodes []*daemon) (peakMiB *atomic.Int64) {
	peakMiB = new(atomic.Int64)
	go func() {
		for ticks := time.Tick(20 * time.Millisecond); t.Context().Err() == nil; <-ticks {
			for _, d := range nodes {
				status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", d.cmd.Process.Pid))
				_, text, _ := strings.Cut(string(status), "RssAnon:")
				var kib int64
				fmt.Sscan(text, &kib)
				peakMiB.Store(max(peakMiB.Load(), kib>>10))
			}
		}
	}()
	return peakMiB
}
