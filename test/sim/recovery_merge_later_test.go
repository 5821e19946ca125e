package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// With two of seven nodes away, a third can fail.
var sevenNodes = []string{"n1", "n2", "n3", "n4", "n5", "n6", "n7"}

func newSeven(t *testing.T, seed uint64) *lives {
	t.Helper()
	return newQuotasAt(t, seed, sevenNodes, func(c *node.Config) { c.Forget = time.Hour })
}

func (l *lives) refundAll(at string, tokens int64) {
	l.eachKey(func(key string) error {
		d, err := l.get(at).Check(context.Background(), policy.Request{Policy: "open", Key: key, Cost: tokens, Refund: true})
		if d.Degraded {
			l.t.Errorf("refund of %s: %+v", key, d)
		}
		return err
	})
}

// TestPendingMergeSurvives: the nodes that took over are replaced before the missing state turns up.
// A refund that they have accepted meanwhile stands.
func TestPendingMergeSurvives(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	stay := sevenNodes[:5]
	roll := func(end func(l *lives, name string)) func(*lives) {
		return func(l *lives) {
			for _, name := range stay[machine.Few(3, 0):] {
				end(l, name)
				time.Sleep(1500 * ms)
				l.start(name)
				time.Sleep(2 * time.Second)
			}
		}
	}
	crash, leave := roll(func(l *lives, name string) { l.crashNow(name) }), roll((*lives).leave)
	restart := func(names []string) func(*lives) {
		return func(l *lives) {
			l.kill()
			l.begin(names...)
			time.Sleep(2 * time.Second)
		}
	}
	for _, c := range []struct {
		name     string
		inMemory bool // the missing nodes are cut off; else they have crashed
		happens  func(*lives)
	}{
		{"second takeover", true, crash},
		{"second takeover, from disk", false, crash},
		{"handoff", true, leave},
		{"restart of the others", false, restart(stay)},
		{"restart of all", false, restart(sevenNodes)},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newSeven(t, 1)
				l.useAll("n1", "open", 7) // too late for most replicas
				back := func() {
					for _, name := range sevenNodes[5:] {
						if m := l.get(name); m == nil || m.ended {
							l.start(name)
						}
					}
				}
				if c.inMemory {
					back = l.cut("n6", "n7")
				} else {
					time.Sleep(time.Second)
					l.crashNow("n6", "n7")
				}
				time.Sleep(3 * time.Second)
				l.refundAll("n1", 30)
				l.useAll("n1", "open", 20)
				time.Sleep(time.Second)
				c.happens(l)
				back()
				time.Sleep(5 * time.Second)
				l.wantUsed("n2", "open", 97)
				l.wantUsed("n2", "closed", 100)
			})
		})
	}
}

// TestMergeOnceAtSecondTakeover: an owner can no longer send, just before it would merge or just after, and
// is replaced. The next owner merges the same state, and then the one between returns.
func TestMergeOnceAtSecondTakeover(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for _, merged := range []bool{false, true} {
		t.Run(fmt.Sprint("merged=", merged), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newSeven(t, 1)
				l.useAll("n1", "open", 7)
				heal := l.cut("n6", "n7")
				time.Sleep(2 * time.Second)
				fromN8 := func(change func(from, to string), names []string) {
					for _, name := range names {
						change("n8", name)
					}
				}
				l.disks["n8"] = new(groupDisk)
				fromN8(l.network.Cut, sevenNodes[5:])
				l.start("n8") // it gets partitions that others took over
				time.Sleep(3 * time.Second)
				l.useAll("n1", "open", 20)
				time.Sleep(time.Second)
				lacks := func(d policy.Decision) bool { return d.Node == "n8" && d.Limit-d.Remaining < 127 }
				key := slices.IndexFunc(l.askAll("n1", "open", 0), lacks)
				if key < 0 {
					t.Fatal("n8 has no key that waits for a merge")
				}
				if heal(); merged {
					fromN8(l.network.Heal, sevenNodes)
					for end := time.Now().Add(5 * time.Second); lacks(l.ask("n8", "open", fmt.Sprint("k", key), 0)); time.Sleep(ms) {
						if time.Now().After(end) {
							t.Fatal("n8 does not merge")
						}
					}
				}
				fromN8(l.network.Cut, sevenNodes)
				time.Sleep(4 * time.Second)
				fromN8(l.network.Heal, sevenNodes)
				time.Sleep(3 * time.Second)
				l.wantUsed("n2", "open", 127)
			})
		})
	}
}

// TestMergeChains: up to three of seven nodes are cut off at any time, and come and go at random. Tokens are
// taken and refunded just before each change. In the end every key has exactly their sum.
func TestMergeChains(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for seed := range uint64(max(*manyLives, 1)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, r := newSeven(t, seed), rand.New(rand.NewPCG(seed, 0))
				used, heal := int64(100), func() {}
				for range 6 {
					if cost := r.Int64N(30) - 10; cost < 0 {
						l.refundAll("n1", -cost)
						used += cost
					} else {
						l.useAll("n1", "open", cost+1)
						used += cost + 1
					}
					others := slices.Clone(sevenNodes[1:])
					r.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
					heal()
					time.Sleep(time.Duration(r.IntN(300)) * ms)
					heal = l.cut(others[:1+r.IntN(3)]...)
					time.Sleep(4 * time.Second)
				}
				heal()
				time.Sleep(5 * time.Second)
				l.wantUsed("n2", "open", used)
			})
		})
	}
}

// TestMergeDeduplicatesRequestIDs repeats a request long after the takeover, both before and after its first
// owner returns.
func TestMergeDeduplicatesRequestIDs(t *testing.T) {
	machine.Sweep(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		l := newQuotasAt(t, 8, fiveNodes, func(*node.Config) {})
		send := func(at, id string, cost int64, refund bool) {
			l.eachKey(func(key string) error {
				req := policy.Request{Policy: "open", Key: key, Cost: cost, Refund: refund, ID: id + key}
				d, err := l.get(at).Check(context.Background(), req)
				if !d.Allowed && !refund || d.Degraded {
					t.Errorf("%s of %s: %+v", id, key, d)
				}
				return err
			})
		}
		send("n4", "early", 3, false) // n4 cannot replay them to the new owners
		send("n4", "late", 5, false)
		send("n4", "refund", 20, true)
		heal := l.cut("n4", "n5")
		time.Sleep(20 * time.Second)
		send("n1", "early", 3, false)
		heal()
		time.Sleep(5 * time.Second)
		l.wantUsed("n2", "open", 88)
		send("n1", "late", 5, false)
		l.wantUsed("n2", "open", 88)
		send("n1", "refund", 20, true)
		l.wantUsed("n2", "open", 88)
	})
}

// TestMergeCounters: the counters of the Redis listener are merged, unless they were deleted meanwhile.
func TestMergeCounters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newQuotas(t, 9, true)
		logHit := cell.Op{Verb: cell.Log, Amount: 1, Limit: 100, Life: 24 * time.Hour}
		apply := func(prefix string, op cell.Op) []cell.Call {
			calls := make([]cell.Call, quotaKeys)
			for i := range calls {
				calls[i] = cell.Call{Key: fmt.Sprint(prefix, ":", i), Op: op}
			}
			l.get("n1").ApplyCells(context.Background(), calls)
			return calls
		}
		hit := func() {
			for _, prefix := range []string{"kept", "deleted", "flushed"} {
				apply(prefix, cellHit)
			}
			apply("log", logHit)
		}
		hit()
		time.Sleep(time.Second)
		hit() // too late for most replicas
		heal := l.cut("n4", "n5")
		time.Sleep(3 * time.Second)
		apply("deleted", cell.Op{Verb: cell.Delete})
		if _, err := l.get("n1").DeleteCells(context.Background(), 0, "flushed"); err != nil {
			t.Fatal(err)
		}
		hit()
		heal()
		time.Sleep(5 * time.Second)
		for prefix, want := range map[string]int64{"kept": 3, "log": 3, "deleted": 1, "flushed": 1} {
			for _, c := range apply(prefix, cell.Op{}) {
				if got := c.Outcome.Cells[0]; c.Err != nil || got.Value != want || got.Life < 23*time.Hour {
					t.Errorf("%s: %+v, %v; want %d", c.Key, got, c.Err, want)
					break
				}
			}
		}
	})
}

// A node replays its last settlements to a new owner. Their former owner has them too, on the other side.
func TestSettlementsBeforeLongPartitionCountOnce(t *testing.T) {
	machine.Sweep(t)
	for _, disks := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newQuotas(t, 3, disks)
			tokens := map[string]int64{"tokens": 10}
			for i := range quotaKeys {
				req := policy.Request{Policy: "llm", Key: fmt.Sprint("k", i), Costs: tokens}
				r, err := l.get("n4").Reserve(t.Context(), policy.ReserveRequest{Request: req, Begin: true})
				if err == nil {
					_, err = l.get("n4").Settle(t.Context(), r.ID, tokens)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
			heal := l.cut("n4", "n5")
			time.Sleep(quotaHeal + 10*time.Second)
			heal()
			time.Sleep(10 * time.Second)
			l.wantUsed("n2", "llm", 10)
		})
	}
}
