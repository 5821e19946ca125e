package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/test/machine"
)

// A cost is what three nodes spend on one request, usage event or idle second. In virtual time these are
// counts, which hold on any machine. In a budget, 0 is unbounded.
type cost struct{ frames, wireBytes, allocations, garbageBytes float64 }

const (
	budgetCustomers = 10_000
	budgetRequests  = 10_000 // at 2,000 a second
)

// A paidAPI is three nodes with disks and meters, under the policy of BenchmarkPaidAPI.
type paidAPI struct {
	*shop
	meters []*meter.Meter
}

// TestBudgets fails if a request has become more expensive. Lower a budget with each optimization.
func TestBudgets(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // otherwise the batching of frames depends on the cores
	synctest.Test(t, func(t *testing.T) {
		p := startPaidAPI(t)
		inOrder := func(i int) int { return i / 3 % budgetCustomers } // each customer at each node
		anyone := func(int) int { return p.random.IntN(budgetCustomers) }
		paid := func(customer int) policy.Request { return paidRequest(customer, customer) }

		p.want("unseen", cost{frames: 4.7, allocations: 88}, p.load(3000, 500*time.Microsecond, func(i int) int { return i }, paid))
		p.load(3*budgetCustomers, 100*time.Microsecond, inOrder, paid)()
		time.Sleep(500 * ms)
		p.want("uniform", cost{0.2, 220, 21, 3600}, p.load(budgetRequests, 500*time.Microsecond, anyone, paid))
		p.want("usage events", cost{allocations: 18}, p.flush)

		byZipf := func(int) int { // with the exponent 0.75
			low, high := math.Pow(0.5, 0.25), math.Pow(budgetCustomers+0.5, 0.25)
			return int(math.Pow(low+p.random.Float64()*(high-low), 4) - 0.5)
		}
		roaming := func(customer int) policy.Request {
			if p.random.IntN(5) == 0 {
				return paidRequest(customer, budgetCustomers+p.random.IntN(1<<23))
			}
			return paid(customer)
		}
		p.want("skewed", cost{frames: 0.48, allocations: 24}, p.load(budgetRequests, 500*time.Microsecond, byZipf, roaming))

		rate := &bucket.Limit{Count: 600, Per: time.Minute, Burst: 600}
		inline := func(customer int) policy.Request {
			return policy.Request{Policy: "route", Key: strconv.Itoa(customer), Limit: rate}
		}
		p.load(3*budgetCustomers+1000, 100*time.Microsecond, inOrder, inline)()
		time.Sleep(500 * ms)
		p.want("inline", cost{frames: 0.15, garbageBytes: 400}, p.load(budgetRequests, 500*time.Microsecond, anyone, inline))

		time.Sleep(25 * time.Second) // until the standing allowances are returned
		p.want("idle", cost{frames: 185}, func() int {
			time.Sleep(10 * time.Second)
			return 10
		})
	})
}

func paidRequest(customer, address int) policy.Request {
	ip := netip.AddrFrom4([4]byte{11, byte(address >> 16), byte(address >> 8), byte(address)})
	return policy.Request{Attributes: map[string]string{"api_key": fmt.Sprint("sk-", customer), "ip": ip.String()}}
}

func startPaidAPI(t *testing.T) *paidAPI {
	text, err := os.ReadFile("../bench/testdata/paid_api.yaml")
	if err != nil {
		t.Fatal(err)
	}
	set, err := policy.Parse("paid_api.yaml", text)
	if err != nil {
		t.Fatal(err)
	}
	p := &paidAPI{shop: new(shop)}
	var disks []*store.Store
	for range 3 {
		disk, err := store.Open(t.TempDir(), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		usage, err := meter.Open(meter.Config{Dir: t.TempDir(), Interval: 15 * time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			usage.Close(context.Background())
			disk.Close()
		})
		disks = append(disks, disk)
		p.meters = append(p.meters, usage)
	}
	p.fleet = newFleet(t, 1, nil, nil)
	p.network.Delay = nil // its timers would be counted
	for i, disk := range disks {
		p.change = func(c *node.Config) {
			c.Policies = set
			c.Deadline = 0
			c.Ring.Partitions = 0
			c.Store = disk
			c.Groups = disk
			c.Meter = p.meters[i]
			p.traffic.countOn(c)
		}
		p.start(name(i))
	}
	time.Sleep(15 * time.Second)
	keys := make([]policy.APIKey, budgetCustomers)
	for i := range keys {
		keys[i] = policy.APIKey{Hash: policy.HashKey(fmt.Sprint("sk-", i)), User: fmt.Sprint("u", i), Tenant: fmt.Sprint("t", i)}
		if i%4 == 0 {
			keys[i].Tier = "pro"
		}
	}
	var imports sync.WaitGroup
	for some := range slices.Chunk(keys, 1000) {
		imports.Go(func() { p.ready()[0].SetAPIKeys(t.Context(), some) }) // a missing key fails the load
	}
	imports.Wait()
	time.Sleep(2 * time.Second)
	return p
}

// load prepares n requests, and returns a function that sends them to the nodes in turn.
func (p *paidAPI) load(n int, gap time.Duration, customer func(i int) int, request func(customer int) policy.Request) func() int {
	nodes, requests := p.ready(), make([]policy.Request, n)
	for i := range requests {
		requests[i] = request(customer(i))
	}
	return func() int {
		for i, req := range requests {
			time.Sleep(gap)
			if d, err := nodes[i%3].Check(context.Background(), req); err != nil || !d.Allowed || d.Degraded || d.Limit == 0 {
				p.t.Fatalf("request %d: %+v, %v", i, d, err)
			}
		}
		return n
	}
}

func (p *paidAPI) flush() (events int) {
	for _, m := range p.meters {
		if err := m.Flush(context.Background()); err != nil {
			p.t.Fatal(err)
		}
		time.Sleep(10 * ms)
		events += int(m.Stats().Delivered)
	}
	return events
}

// want compares the cost of some work with a budget. work returns its number of units.
func (p *paidAPI) want(load string, budget cost, work func() int) {
	p.t.Helper()
	runtime.GC()
	before := p.spent()
	units := float64(work())
	after := p.spent()
	for _, c := range []struct {
		name      string
		sum, most float64
	}{
		{"frames", after.frames - before.frames, budget.frames},
		{"bytes on the wire", after.wireBytes - before.wireBytes, budget.wireBytes},
		{"allocations", after.allocations - before.allocations, budget.allocations},
		{"bytes of garbage", after.garbageBytes - before.garbageBytes, budget.garbageBytes},
	} {
		p.t.Logf("%s: %.3f %s", load, c.sum/units, c.name)
		if c.most > 0 && (c.sum == 0 || c.sum/units > c.most) {
			p.t.Errorf("%s: want at most %v %s", load, c.most, c.name)
		}
	}
}

func (p *paidAPI) spent() cost {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	c := cost{wireBytes: float64(p.traffic.bytes.Load()), allocations: float64(m.Mallocs), garbageBytes: float64(m.TotalAlloc)}
	for kind := range frameKinds {
		c.frames += float64(p.traffic.frames[kind].Load())
	}
	return c
}
