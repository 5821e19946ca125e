package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/receiver"
)

const meteredPolicies = `version: 1
policies:
  loose: {key: [k], limits: {tokens: 2000/s}, usage: {units: [tokens]}}
  exact: {key: [k], limits: {tokens: 2000/s}, usage: {units: [tokens], exact: true}}
`

// billedFleet is a fleet whose callers count what they were told.
type billedFleet struct {
	*fleet
	sink   receiver.Sink
	meters map[string]*meter.Meter
	dirs   map[string]string
	told   map[string]int64 // by "SUBJECT POLICY UNIT"
	later  []func()         // what callers have yet to do
	leased int
}

func newBilledFleet(t *testing.T, seed uint64) *billedFleet {
	policies, err := policy.Parse("limits", []byte(meteredPolicies))
	if err != nil {
		t.Fatal(err)
	}
	f := &billedFleet{meters: make(map[string]*meter.Meter), dirs: make(map[string]string), told: make(map[string]int64)}
	f.fleet = newFleet(t, seed, nil, func(c *node.Config) {
		m, err := meter.Open(meter.Config{Dir: f.dirs[c.Name], Sink: &f.sink, Interval: 5 * time.Second, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Close(context.Background()) })
		c.Policies, c.Meter, f.meters[c.Name] = policies, m, m
	})
	for i := range 3 {
		f.dirs[name(i)] = t.TempDir()
		f.start(name(i))
	}
	f.settle()
	return f
}

func (f *billedFleet) any() *member { return f.get(name(f.random.IntN(3))) }

// call begins something that a caller does.
func (f *billedFleet) call(r *rand.Rand) {
	ctx, cost := context.Background(), 1+r.Int64N(20)
	req := policy.Request{Policy: []string{"loose", "exact"}[r.IntN(2)], Key: fmt.Sprint(r.IntN(3)), Costs: map[string]int64{"tokens": cost}}
	of := req.Key + " " + req.Policy + " tokens"
	take := func(at *member) bool {
		d, err := at.Check(ctx, req)
		if err != nil {
			f.t.Fatal(err)
		}
		if d.DecidedBy == policy.Lease {
			f.leased++
		}
		return d.Allowed
	}
	switch kind := r.IntN(20); {
	case kind == 0 && req.Policy == "loose": // so often that the key is leased, and then denied
		for at, i := f.any(), 0; i < 300; i++ {
			if time.Sleep(time.Millisecond); take(at) {
				f.told[of] += cost
			}
		}
	case kind < 10:
		if kind < 4 {
			req.ID = fmt.Sprint(r.Uint64())
		}
		if !take(f.any()) {
			return
		}
		f.told[of] += cost
		if req.Refund = kind == 9; req.Refund {
			f.told[of] -= cost
		}
		if req.Refund || req.ID != "" {
			f.later = append(f.later, func() { take(f.any()) })
		}
	default:
		res, err := f.any().Reserve(ctx, policy.ReserveRequest{Request: req, Begin: kind > 11})
		if err != nil || !res.Allowed {
			return
		}
		end := func() { f.any().Cancel(ctx, res.ID) }
		if kind%5 != 0 {
			used := r.Int64N(40)
			f.told[of] += used
			end = func() { f.any().Settle(ctx, res.ID, map[string]int64{"tokens": used}) }
		}
		for range 1 + r.IntN(2) {
			f.later = append(f.later, end)
		}
	}
}

// upset has something happen to a node or to the sink.
func (f *billedFleet) upset(r *rand.Rand, crashes bool) {
	switch id, kind := name(r.IntN(3)), r.IntN(4); {
	case kind == 0:
		f.sink.Away.Store(!f.sink.Away.Load())
	case kind == 1:
		time.AfterFunc(2*time.Second, f.cut(id))
		for range 10 {
			f.call(r)
		}
		time.Sleep(3 * time.Second)
	case crashes:
		time.Sleep(200 * time.Millisecond) // else this node may be the only one that knows of its own claim
		f.crash(id)
		synctest.Wait()
		f.dirs[id] = f.sink.Crash(f.t, f.meters[id], f.dirs[id])
		f.start(id)
	default:
		f.leave(id)
		f.meters[id].Close(context.Background())
		f.start(id)
	}
	f.settle()
}

// TestUsageAddsUp: for any order of takes, repeats, refunds, reservations, restarts, cuts and crashes, the events add up to what callers were told,
// apart from the gaps that are reported. Exact usage has none.
func TestUsageAddsUp(t *testing.T) {
	for seed := range fleetSeeds(t) {
		synctest.Test(t, func(t *testing.T) {
			f, r, crashes := newBilledFleet(t, seed), rand.New(rand.NewPCG(seed, 24)), seed%2 == 1
			for step := 1; step <= 600 || len(f.later) > 0; step++ {
				switch last := len(f.later) - 1; {
				case step%100 == 0:
					f.upset(r, crashes)
				case step <= 600 && (last < 0 || r.IntN(2) == 0):
					f.call(r)
				default:
					i := r.IntN(len(f.later))
					f.later[i]()
					f.later[i], f.later = f.later[last], f.later[:last]
				}
			}
			f.sink.Away.Store(false)
			time.Sleep(70 * time.Second)
			report, _ := f.sink.Report(t)
			gap, off := map[string]int64{}, map[string]int64{}
			for _, e := range report.Gaps {
				most, _ := strconv.ParseInt(e.Data.AtMost, 10, 64)
				gap[e.Data.Policy] += most
			}
			for _, total := range report.Totals {
				billed, _ := strconv.ParseInt(total.Value, 10, 64)
				by := billed - f.told[total.Subject+" "+total.Policy+" "+total.Unit]
				off[total.Policy] += max(by, -by)
			}
			t.Logf("seed %d: %d events, %d checks by lease; off by %v, gaps of at most %v", seed, report.Events, f.leased, off, gap)
			if off["exact"]+gap["exact"] > 0 || off["loose"] > gap["loose"] || !crashes && len(gap) > 0 || len(report.Totals) != len(f.told) ||
				len(report.Missing)+report.Repeats > 0 {
				t.Errorf("seed %d: callers were told %v; %+v", seed, f.told, report.Totals)
			}
			for id, m := range f.meters {
				if s := m.Stats(); s.Waiting > 0 {
					t.Errorf("seed %d: %s: %+v", seed, id, s)
				}
			}
		})
	}
}
