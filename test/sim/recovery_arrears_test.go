package sim

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

const arrearsYAML = quotasYAML + `
  slow: {key: [k], consistency: direct, limits: [{rate: 1/d, burst: 1000}]}
  log: {key: [k], consistency: direct, limits: [{rate: 1000/d, algorithm: sliding_window}]}
  after: {key: [k], cost: {after: true}, limits: [{quota: 1000/month}]}
`

// latecomers are customers who arrive when the tables are full. The oracle is the sum of what was admitted.
type latecomers struct {
	*customers
	tableBytes int64 // of the nodes that start next
	used       map[[2]string]int64
	open       []string // reservations of 100 tokens, which use 70
}

func newLatecomers(t *testing.T, names []string, fill float64, change func(*node.Config)) *latecomers {
	set, err := policy.Parse("limits.yaml", []byte(arrearsYAML))
	if err != nil {
		t.Fatal(err)
	}
	l := &latecomers{tableBytes: smallTable, used: map[[2]string]int64{}}
	l.customers = newCustomers(t, 7, names, fill, func(c *node.Config) {
		c.Policies, c.TableBytes = set, l.tableBytes
		change(c)
	})
	return l
}

// fillUp adds customers until no table has a free slot.
func (l *latecomers) fillUp() {
	var asking sync.WaitGroup
	for i := range 900 * len(l.living()) {
		key := fmt.Sprint("c", l.count)
		l.count++
		asking.Go(func() { l.ask("n1", "open", key, 100) })
		if i%100 == 0 {
			asking.Wait()
		}
	}
	asking.Wait()
	time.Sleep(time.Second)
}

// arrive admits new keys at a node, in every way that usage can reach an owner.
func (l *latecomers) arrive(at string) {
	ctx, n := context.Background(), l.get(at)
	for _, way := range []struct{ policy, how string }{
		{"open", "check"}, {"slow", "check"}, {"log", "check"}, {"after", "check"}, {"open", "id"},
		{"llm", "settle"}, {"llm", "begin"},
	} {
		for tries, degraded := 0, 0; degraded < 5; tries++ {
			req := policy.Request{Policy: way.policy, Key: fmt.Sprint("late", len(l.used))}
			var res policy.Reservation
			var err error
			if way.how == "id" {
				req.ID = req.Key
			}
			if way.policy == "llm" {
				req.Costs = map[string]int64{"tokens": 100}
				res, err = n.Reserve(ctx, policy.ReserveRequest{Request: req, Begin: true})
			} else {
				req.Cost = 70
				res.Decision, err = n.Check(ctx, req)
			}
			if err != nil || !res.Allowed || tries == 200 {
				l.t.Fatalf("%v, try %d: %+v, %v", way, tries, res, err)
			}
			l.used[[2]string{req.Policy, req.Key}] = 70
			if res.Degraded {
				degraded++
			}
			switch way.how {
			case "settle":
				l.finish(at, res.ID)
			case "begin":
				l.open = append(l.open, res.ID)
			}
		}
	}
}

func (l *latecomers) finish(at, id string) {
	if _, err := l.get(at).Settle(context.Background(), id, map[string]int64{"tokens": 70}); err != nil {
		l.t.Fatal(err)
	}
}

func (l *latecomers) wantCharged() {
	l.t.Helper()
	time.Sleep(5 * time.Second)
	for _, id := range l.open {
		l.finish("n1", id)
	}
	l.wantExact()
	for k, used := range l.used {
		if d := l.ask("n1", k[0], k[1], 0); d.Degraded || d.Remaining != 1000-used {
			l.t.Errorf("%v has %d left, want %d; degraded: %v", k, d.Remaining, 1000-used, d.Degraded)
		}
	}
}

// TestFullTablesAreEnlarged restarts nodes with larger tables, while usage waits for room at all of them.
func TestFullTablesAreEnlarged(t *testing.T) {
	machine.Heavy(t)
	names := fiveNodes[:3]
	for name, restart := range map[string]func(*latecomers){
		"one by one": func(l *latecomers) {
			time.Sleep(15 * time.Second) // longer than an owner remembers a charge
			for _, name := range names {
				l.leave(name)
				time.Sleep(time.Second)
				l.start(name)
				time.Sleep(3 * time.Second)
			}
		},
		"all at once": func(l *latecomers) {
			for _, id := range l.open { // open reservations need not survive this
				l.finish("n2", id)
			}
			l.open = nil
			var leaving sync.WaitGroup
			for _, name := range names {
				leaving.Go(func() { l.leave(name) })
			}
			leaving.Wait()
			l.begin(names...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLatecomers(t, names, 0.95, func(*node.Config) {})
				l.fillUp()
				for _, name := range names {
					l.arrive(name)
				}
				l.tableBytes *= 8
				restart(l)
				l.wantCharged()
			})
		})
	}
}

func TestFullTableOfStandaloneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLatecomers(t, fiveNodes[:1], 0.95, func(c *node.Config) { c.Connect, c.Expect = nil, 0 })
		l.fillUp()
		l.arrive("n1")
		l.wantLimitedAfterwards()
		if bytes := l.get("n1").Stats().Table.Bytes; bytes > smallTable*11/10 {
			t.Errorf("the table has grown to %d bytes while its node keeps running", bytes)
		}
		if err := l.get("n1").Close(); err != nil {
			t.Fatal(err)
		}
		l.tableBytes *= 8
		l.begin("n1")
		l.wantCharged()
	})
}

// wantLimitedAfterwards checks that charges count although their owner cannot take them.
func (l *latecomers) wantLimitedAfterwards() {
	l.t.Helper()
	for i := range 5 {
		key := [2]string{"after", fmt.Sprint("greedy", i)}
		for l.ask("n1", key[0], key[1], 0).Allowed {
			l.ask("n1", key[0], key[1], 250)
			l.used[key] += 250
			if l.used[key] > 1000 {
				l.t.Fatalf("%v is not limited", key)
			}
		}
	}
}

func TestUsageOutlastsAnOutage(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		l := newLatecomers(t, fiveNodes[:3], 0, func(*node.Config) {})
		heal := l.cut("n1")
		time.Sleep(5 * time.Second)
		l.arrive("n1")
		l.wantLimitedAfterwards()
		time.Sleep(20 * time.Second)
		heal()
		time.Sleep(10 * time.Second)
		l.wantCharged()
	})
}
