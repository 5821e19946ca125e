package e2e

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

var expressRounds = flag.Int("express.rounds", 9, "rounds of TestExpressThroughput")

// TestExpressThroughput measures one Express app without a limiter, with Drossel's middleware and
// one daemon, and with express-rate-limit and one Redis. The three take turns in each round.
func TestExpressThroughput(t *testing.T) {
	takesLong(t)
	dir := installNodeProject(t, "bench")
	limits := file(t, "limits.yaml", "{version: 1, policies: {api: {key: [user], limits: [{rate: 1M/min}]}}}")
	sameAsRedis := command{swift: true}
	if os.Getuid() == 0 { // undo the scheduling priority that launch gives a daemon
		sameAsRedis.by = []string{"nice", "-n", "10"}
	}
	node := sameAsRedis.start(t, "--policy", limits)
	apps := [][]string{{"none"}, {"drossel", "http://" + node.http}, {"redis", startTCPRedis(t)}}
	var urls []string
	for _, args := range apps {
		cmd := nodeTool(t, dir, append([]string{"node", "app.js"}, args...)...)
		cmd.Env = append(cmd.Env, "NODE_ENV=production")
		urls = append(urls, startNodeApp(t, cmd))
	}
	rates, cpu := make([][]float64, len(apps)), make([][]float64, len(apps))
	var ratios []float64
	for round := range *expressRounds + 1 { // the first one warms up
		for turn := range apps {
			i := (round + turn) % len(apps)
			before := appCPU(t, urls[i])
			if requests, took := loadApp(t, urls[i], i > 0); round > 0 {
				rates[i] = append(rates[i], requests/took.Seconds())
				cpu[i] = append(cpu[i], (appCPU(t, urls[i])-before)/requests)
			}
		}
		if round > 0 {
			ratios = append(ratios, rates[1][round-1]/rates[2][round-1])
		}
	}
	report := func(name, format string, values []float64) {
		slices.Sort(values)
		t.Logf("%-16s median "+format+", from "+format+" to "+format, name, values[len(values)/2], values[0], values[len(values)-1])
	}
	for i, args := range apps {
		report(args[0], "%.0f/s", rates[i])
		report("  CPU of the app", "%.0f µs", cpu[i])
	}
	report("drossel / redis", "%.2f", ratios)
}

// startTCPRedis returns the address of a Redis that is reached over TCP, as the daemon is.
func startTCPRedis(t *testing.T) string {
	addr := freeAddress(t)
	host, port, _ := net.SplitHostPort(addr)
	cmd := exec.CommandContext(t.Context(), machine.Program(t, "redis-server"), "--bind", host, "--port", port, "--save", "")
	machine.EndWithTests(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	waitFor(t, "Redis to listen", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
	return addr
}

// appCPU returns the CPU time that an app has used, in microseconds.
func appCPU(t *testing.T, url string) float64 {
	var used struct{ User, System float64 }
	_, body, err := getApp(t.Context(), url+"/cpu", map[string]string{"X-User": "cpu"})
	if err == nil {
		err = json.Unmarshal([]byte(body), &used)
	}
	if err != nil {
		t.Fatal(err)
	}
	return used.User + used.System
}

// loadApp sends requests for 1,000 users over 64 connections. All must be admitted.
func loadApp(t *testing.T, url string, limited bool) (requests float64, took time.Duration) {
	const connections, users, duration = 64, 1000, 3 * time.Second
	transport := &http.Transport{MaxIdleConnsPerHost: connections}
	defer transport.CloseIdleConnections()
	var sent atomic.Int64
	var wg sync.WaitGroup
	begun := time.Now()
	for range connections {
		wg.Go(func() {
			for time.Since(begun) < duration {
				req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
				req.Header.Set("X-User", fmt.Sprint("user", sent.Add(1)%users))
				res, err := transport.RoundTrip(req)
				if err != nil {
					t.Error(err)
					return
				}
				io.Copy(io.Discard, res.Body)
				res.Body.Close()
				if res.StatusCode != http.StatusOK || limited != (res.Header.Get("RateLimit") != "") {
					t.Errorf("%s: status %d, %v", url, res.StatusCode, res.Header)
					return
				}
			}
		})
	}
	if wg.Wait(); t.Failed() {
		t.FailNow()
	}
	return float64(sent.Load()), time.Since(begun)
}
