package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestIdle measures what daemons take that nobody asks. Of the processor it only reports. It fails if they lose their authority while they rest.
func TestIdle(t *testing.T) {
	takesLong(t)
	for _, size := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			client := newWeb(t)
			nodes := command{swift: true}.cluster(t, size, "--policy", file(t, "limits.yaml", policies))
			<-time.After(3 * time.Second) // copies are made
			const fences, lasts = "drossel_ownership_fences_total", 20 * time.Second
			fenced, before := client.metrics(t, nodes[0])[fences], processorTime(t, nodes)
			<-time.After(lasts)
			took, m := processorTime(t, nodes)-before, client.metrics(t, nodes[0])
			t.Logf("each takes %.2f %% of a core, the first %.0f MiB", 100*took.Seconds()/lasts.Seconds()/float64(size), m["process_resident_memory_bytes"]/(1<<20))
			if m[fences] != fenced {
				t.Errorf("the first node has lost its authority %v times", m[fences]-fenced)
			}
		})
	}
}

// TestSizing measures the memory that keys take in daemons, and the processor time of checks over JSON.
func TestSizing(t *testing.T) {
	takesLong(t)
	for _, size := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			client := newWeb(t)
			nodes := command{swift: true}.cluster(t, size, "--deadline", "5s", "--policy", file(t, "limits.yaml", policies))
			const single, batch = 5000, 500
			before, ticks := processorTime(t, nodes), time.NewTicker(time.Millisecond)
			defer ticks.Stop()
			for i := range single {
				<-ticks.C
				client.check(t, nodes[i%size], ask(fmt.Sprint("single-", i)))
			}
			t.Logf("one check in a call, up to 1,000 a second: %v each", (processorTime(t, nodes)-before)/single)
			keys := 0
			before = processorTime(t, nodes)
			for _, upTo := range []int{100_000, 1_000_000} {
				for ; keys < upTo; keys += batch {
					checks := make([]object, batch)
					for i := range checks {
						checks[i] = ask(fmt.Sprint("user-", keys+i))
					}
					var out struct{ Results []struct{ Decision answer } }
					_, err := client.post(t.Context(), "http://"+nodes[keys/batch%size].http+"/v1/check_batch", object{"checks": checks}, &out)
					if err != nil || len(out.Results) != batch || !out.Results[0].Decision.Allowed {
						t.Fatalf("%d results, %v", len(out.Results), err)
					}
				}
				most := 0.0
				for _, d := range nodes {
					most = max(most, client.metrics(t, d)["process_resident_memory_bytes"])
				}
				t.Logf("%d keys: the largest node has %.0f MiB; in batches %v a check", keys, most/(1<<20), (processorTime(t, nodes)-before)/time.Duration(keys))
			}
		})
	}
}

// processorTime is how long all threads of some daemons have run.
func processorTime(t *testing.T, all []*daemon) (sum time.Duration) {
	t.Helper()
	for _, d := range all {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", d.cmd.Process.Pid))
		if len(threads) == 0 {
			machine.Lacks(t, "/proc/PID/task/TID/schedstat", "run on Linux")
		}
		for _, name := range threads {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			ran, err := time.ParseDuration(strings.Fields(string(text))[0] + "ns")
			if err != nil {
				t.Fatal(err)
			}
			sum += ran
		}
	}
	return sum
}
