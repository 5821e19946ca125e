package e2e

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// TestClusterSizes measures one to five daemons, each in a network namespace: idle, and while callers ask over gRPC as fast as they can. It fails if a
// check is not decided by its owner, or is sent between nodes more than once.
func TestClusterSizes(t *testing.T) {
	takesLong(t)
	const direct = "{version: 1, policies: {api: {key: [user], consistency: direct, limits: [{rate: 1M/min}]}}}"
	for size := 1; size <= 5; size++ {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodes := newIslands(t, size).launch(t, "--deadline", "1s", "--policy", file(t, "limits.yaml", direct))
			agreed(t, nodes...)
			<-time.After(time.Second) // copies are made
			n := float64(size)
			idle := expenseOf(t, nodes, func() { <-time.After(sizesPhase) })
			t.Logf("idle, each node: %.1f %% of a core, %.0f packets and %.1f kB a second, %.0f MiB",
				100*idle.cpu/idle.seconds/n, idle.packets/idle.seconds/n, idle.bytes/idle.seconds/n/1e3, idle.memory/n/(1<<20))
			for _, batch := range []int{1, 100} {
				var checks float64
				busy := expenseOf(t, nodes, func() { checks = saturate(t, nodes, batch) })
				t.Logf("%3d in a call: %.0f checks a second; for each %.1f µs of CPU, %.2f packets, %.0f bytes; %.0f %% forwarded; a node has %.0f MiB", batch,
					checks/busy.seconds, 1e6*busy.cpu/checks, busy.packets/checks, busy.bytes/checks, 100*busy.served/checks, busy.memory/n/(1<<20))
				if busy.served > checks || size > 1 && busy.served == 0 {
					t.Errorf("%.0f checks were sent between nodes, want some of %.0f", busy.served, checks)
				}
			}
		})
	}
}

const sizesPhase = 3 * time.Second

// saturate has 60 callers ask all daemons for 100,000 keys in turn, and returns how many checks they have made.
func saturate(t *testing.T, nodes []*daemon, batch int) float64 {
	var checks atomic.Int64
	var callers sync.WaitGroup
	end := time.Now().Add(sizesPhase)
	for _, d := range nodes {
		api := drosselv1.NewRateLimiterClient(dial(t, d))
		for range 60 / len(nodes) {
			callers.Go(func() {
				for time.Now().Before(end) && !t.Failed() {
					askInTurn(t, api, batch, &checks)
				}
			})
		}
	}
	callers.Wait()
	return float64(checks.Load())
}

// askInTurn makes one call for the next keys.
func askInTurn(t *testing.T, api drosselv1.RateLimiterClient, batch int, next *atomic.Int64) {
	req := new(drosselv1.CheckBatchRequest)
	for range batch {
		req.Checks = append(req.Checks, &drosselv1.CheckRequest{Policy: "api", Key: strconv.AppendInt(nil, next.Add(1)%100_000, 10)})
	}
	out, err := api.CheckBatch(t.Context(), req)
	if err != nil {
		t.Error(err)
	}
	for _, r := range out.GetResults() {
		if d := r.GetDecision(); !d.GetAllowed() || d.GetDegraded() {
			t.Errorf("%v, want it admitted by the owner", r)
			return
		}
	}
}

// expense is what all daemons together have needed in some seconds.
type expense struct {
	seconds, cpu           float64
	packets, bytes, served float64 // between them; served are checks
	memory                 float64 // resident, at the end
}

func expenseOf(t *testing.T, nodes []*daemon, do func()) (e expense) {
	client := newWeb(t)
	add := func(sign float64) {
		e.memory = 0
		for _, d := range nodes {
			bytes, packets := sentToPeers(t, d)
			m := client.metrics(t, d)
			e.bytes += sign * bytes
			e.packets += sign * packets
			e.served += sign * m["drossel_checks_served_total"]
			e.memory += m["process_resident_memory_bytes"]
		}
	}
	add(-1)
	begun, before := time.Now(), processorTime(t, nodes)
	do()
	e.seconds, e.cpu = time.Since(begun).Seconds(), (processorTime(t, nodes) - before).Seconds()
	add(1)
	return e
}

// sentToPeers reads what a daemon on an island has sent over the cable to the others, with all headers.
func sentToPeers(t *testing.T, d *daemon) (bytes, packets float64) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", d.cmd.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	const received = 8 // columns
	_, counts, _ := strings.Cut(string(text), " a:")
	if f := strings.Fields(counts); len(f) > received+1 {
		if _, err := fmt.Sscan(f[received]+" "+f[received+1], &bytes, &packets); err == nil {
			return bytes, packets
		}
	}
	t.Fatalf("no counts of the device a in:\n%s", text)
	return 0, 0
}
