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
