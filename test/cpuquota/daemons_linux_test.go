package cpuquota

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
)

var daemonProgram = flag.String("daemon", "", "the drossel `program` to overload; by default it is built")

const daemonPolicies = `version: 1
policies:
  rate: {key: [user], limits: {requests: 100/min}}
  spent: {key: [user], limits: {requests: 1/h}}
`

// newDaemons starts a cluster of daemons, and returns their IP addresses.
func newDaemons(t *testing.T, s setup) (ips []string) {
	if !*isolated {
		t.Skip("needs -quotas")
	}
	f := &fleet{setup: s, t: t, dir: t.TempDir()}
	f.run("ip", "link", "set", "lo", "up")
	program := *daemonProgram
	if program == "" {
		program = filepath.Join(f.dir, "drossel")
		f.run("go", "build", "-o", program, "../../cmd/drossel")
	}
	if err := os.WriteFile(filepath.Join(f.dir, "limits.yaml"), []byte(daemonPolicies), 0o600); err != nil {
		t.Fatal(err)
	}
	for i := range s.size {
		ips = append(ips, fmt.Sprint("127.0.2.", i+1))
	}
	var groups []cgroup
	for _, ip := range ips {
		group := newCgroup(t)
		p := f.spawn(program, "serve", "--data-dir", "none", "--name", ip, "--policy", "limits.yaml", "--gossip", ip+":7946",
			"--join", strings.Join(withPort(ips, "7946"), ","), "--grpc", ip+":7070", "--http", ip+":7080")
		group.prefer()
		group.add(p.Process.Pid)
		groups = append(groups, group)
	}
	for _, ip := range ips {
		f.await(ip, func() bool {
			resp, err := http.Get("http://" + ip + ":7080/readyz")
			return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
		})
	}
	<-time.After(3 * time.Second)
	for _, group := range groups {
		group.limit(s.millicores)
	}
	return ips
}

func withPort(ips []string, port string) (addrs []string) {
	for _, ip := range ips {
		addrs = append(addrs, ip+":"+port)
	}
	return addrs
}

func newClients(t *testing.T, ips []string, n int) (clients []*api.Client) {
	for range n {
		c := must(api.Dial(api.ClientConfig{Endpoints: withPort(ips, "7070"), Logger: slog.New(slog.DiscardHandler)}))
		t.Cleanup(func() { c.Close() })
		clients = append(clients, c)
	}
	return clients
}

// A tally counts the outcomes of checks.
type tally struct {
	sent, exact, local, turnedAway atomic.Int64
	others                         atomic.Int64  // exact, and not for the exhausted customer
	spentSent, spentAdmitted       atomic.Int64  // of the exhausted customer
	sending, elapsed               time.Duration // until the last check was sent, and answered
}

// perSecond returns the rate of a count. Clients wait for busy daemons, so the answers outlast the load.
func (n *tally) perSecond(count *atomic.Int64) int {
	return int(float64(count.Load()) / n.elapsed.Seconds())
}

func (n *tally) add(req policy.Request, d policy.Decision) {
	n.sent.Add(1)
	switch {
	case d.Refusal == policy.ClientOverloaded:
		n.turnedAway.Add(1)
	case !d.Degraded:
		n.exact.Add(1)
		if req.Policy != "spent" {
			n.others.Add(1)
		}
	case d.DecidedBy == policy.Local:
		n.local.Add(1)
	}
	if req.Policy == "spent" {
		n.spentSent.Add(1)
		if d.Allowed {
			n.spentAdmitted.Add(1)
		}
	}
}

// offer sends checks at a fixed rate, however slow the answers are. Every tenth is the exhausted customer's.
func offer(t *testing.T, clients []*api.Client, perSecond, seconds int) *tally {
	random := machine.Rand(t, uint64(perSecond))
	n := new(tally)
	var wg sync.WaitGroup
	began := time.Now()
	for i := 0; i < perSecond*seconds; {
		<-time.After(10 * time.Millisecond)
		batches := make([][]policy.Request, len(clients))
		for due := min(int(time.Since(began).Seconds()*float64(perSecond)), perSecond*seconds); i < due; i++ {
			req := policy.Request{Policy: "rate", Key: strconv.Itoa(random.IntN(100_000))}
			if i%10 == 0 {
				req = policy.Request{Policy: "spent", Key: "ann"}
			}
			c := random.IntN(len(clients))
			batches[c] = append(batches[c], req)
		}
		for c, batch := range batches {
			wg.Go(func() {
				for j, r := range clients[c].CheckBatch(context.Background(), batch) {
					n.add(batch[j], must(r.Decision, r.Err))
				}
			})
		}
	}
	n.sending = time.Since(began)
	wg.Wait()
	n.elapsed = time.Since(began)
	t.Logf("%d/s offered: %d/s exact (%d/s for others), %d/s by local shares, %d/s turned away; "+
		"exhausted customer: %d of %d admitted",
		perSecond, n.perSecond(&n.exact), n.perSecond(&n.others), n.perSecond(&n.local), n.perSecond(&n.turnedAway),
		n.spentAdmitted.Load(), n.spentSent.Load())
	return n
}

// capacityOf raises the rate until a quarter of it is not decided, and returns the most decisions per second.
func capacityOf(rate int, decided func(rate int) int) (capacity int) {
	for ; ; rate += rate / 2 {
		n := decided(rate)
		capacity = max(capacity, n)
		if 4*n < 3*rate {
			return capacity
		}
	}
}

// peakOf returns the most exact decisions per second, and the load that led to them. Batches grow with the load, so
// the rate of decisions can rise although some checks are late. The search ends only beyond twice the peak.
func peakOf(t *testing.T, clients []*api.Client) (peak, load int) {
	for rate := 4000; ; rate += rate / 2 {
		n := offer(t, clients, rate, 3)
		decided := n.perSecond(&n.exact)
		if decided > peak {
			peak, load = decided, rate
		} else if rate >= 2*peak {
			return peak, load
		}
	}
}

var lossMetrics = regexp.MustCompile(`(?m)^drossel_ownership_(mints|renewals)_total.*$`)

// losses returns the metrics that change when a daemon loses its place in the cluster.
func losses(t *testing.T, ips []string) (all string) {
	for _, ip := range ips {
		resp := must(http.Get("http://" + ip + ":7080/metrics"))
		lines := lossMetrics.FindAllString(string(must(io.ReadAll(resp.Body))), -1)
		resp.Body.Close()
		if len(lines) == 0 {
			t.Fatalf("%s has no metrics of ownership", ip)
		}
		all += fmt.Sprintln(ip, lines)
	}
	return all
}

// overload offers more than the daemons can decide, and returns their exact decisions per second.
func overload(t *testing.T, clients []*api.Client, perSecond int) int {
	n := offer(t, clients, perSecond, 10)
	if n.sending > 11*time.Second {
		t.Fatalf("the clients took %v to send the load of 10 s: run the test on an idle machine", n.sending)
	}
	if 100*n.spentAdmitted.Load() >= n.spentSent.Load() {
		t.Error("want less than 1 % of the exhausted customer's requests admitted")
	}
	if 100*n.turnedAway.Load() >= n.sent.Load() {
		t.Error("want less than 1 % turned away by clients that fail open")
	}
	return n.perSecond(&n.exact)
}

func TestOverloadedDaemons(t *testing.T) {
	// A check costs a client about as much CPU as a daemon, so five times the capacity of these quotas
	// needs about one core. Saturated clients would deny checks themselves.
	ips := newDaemons(t, setup{size: 3, millicores: 50})
	clients := newClients(t, ips, 20)
	before := losses(t, ips)
	offer(t, clients, 3000, 5) // standing allowances open
	peak, bestLoad := peakOf(t, clients)

	// Samples differ severalfold under so small a quota, and the best of them overstates the capacity.
	// So the best load is measured again, in turns with the overload.
	const rounds = 7
	var atBest, overloaded []int
	for range rounds {
		n := offer(t, clients, bestLoad, 5)
		atBest = append(atBest, n.perSecond(&n.exact))
		overloaded = append(overloaded, overload(t, clients, 5*peak))
	}
	slices.Sort(atBest)
	slices.Sort(overloaded)
	capacity := atBest[rounds/2]
	kept := 100 * overloaded[rounds/2] / capacity
	t.Logf("at %d/s, the daemons keep %d %% of their capacity of %d/s", 5*peak, kept, capacity)
	if kept < 70 {
		t.Error("want at least 70 %")
	}
	if after := losses(t, ips); after != before {
		t.Errorf("a daemon has lost its place. Before:\n%sAfter:\n%s", before, after)
	}
}

// offerOverHTTP is offer for a caller that, like a gateway, opens a connection whenever it has no idle one. It
// returns the answers in time per second.
func offerOverHTTP(t *testing.T, client *http.Client, ips []string, perSecond, seconds int) int {
	var decided atomic.Int64
	var wg sync.WaitGroup
	began := time.Now()
	for i := range perSecond * seconds {
		<-time.After(time.Duration(i)*time.Second/time.Duration(perSecond) - time.Since(began))
		wg.Go(func() {
			body := strings.NewReader(fmt.Sprintf(`{"policy": "rate", "key": "%d"}`, i))
			resp, err := client.Post("http://"+ips[i%len(ips)]+":7080/v1/check", "application/json", body)
			if err != nil {
				return
			}
			defer resp.Body.Close()
			if _, err := io.Copy(io.Discard, resp.Body); err == nil && resp.StatusCode == http.StatusOK {
				decided.Add(1)
			}
		})
	}
	wg.Wait()
	rate := int(decided.Load()) / seconds
	t.Logf("%d/s offered: %d/s decided", perSecond, rate)
	return rate
}

func TestConnectionStorm(t *testing.T) {
	const timeout = 300 * time.Millisecond
	ips := newDaemons(t, setup{size: 3, millicores: 50})
	before := losses(t, ips)
	client := &http.Client{Timeout: timeout, Transport: &http.Transport{
		MaxIdleConnsPerHost: 1000, DialContext: (&net.Dialer{Timeout: timeout}).DialContext,
	}}
	capacity := capacityOf(450, func(rate int) int { return offerOverHTTP(t, client, ips, rate, 2) })
	offerOverHTTP(t, client, ips, 5*capacity, 9)
	kept := 100 * offerOverHTTP(t, client, ips, 5*capacity, 5) / capacity
	t.Logf("at five times their capacity of %d/s, the daemons keep %d %% of it", capacity, kept)
	if kept < 25 {
		t.Error("want at least 25 %")
	}
	if after := losses(t, ips); after != before {
		t.Errorf("a daemon has lost its place. Before:\n%sAfter:\n%s", before, after)
	}
}
