package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestFullClusterRestart stops all nodes, gracefully in turn or all at once, and restarts them in another order
// with one disk lost. All usage of durable limits before the last write must survive, and only later usage may
// be admitted twice.
func TestFullClusterRestart(t *testing.T) {
	machine.Sweep(t)
	for _, how := range []string{"SIGTERM", "SIGKILL"} {
		for lost := range 4 {
			t.Run(fmt.Sprint(how, " ", lost), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, r := newLives(t, uint64(lost)), rand.New(rand.NewPCG(uint64(lost), 1))
					l.begin("n1", "n2", "n3")
					before := l.spend(r, 400)
					time.Sleep(time.Second) // all is written
					var since map[string]int64
					if how == "SIGTERM" {
						for _, name := range []string{"n2", "n1", "n3"} {
							l.leave(name)
						}
					} else {
						since = l.spend(r, 40)
						l.kill()
					}
					if lost > 0 {
						delete(l.disks, fmt.Sprint("n", lost))
					}
					time.Sleep(3 * time.Second)
					began := time.Now()
					l.begin("n3", "n1", "n2")
					took := time.Since(began)
					for id, taken := range before {
						p, key, _ := strings.Cut(id, "/")
						d := l.ask("n2", p, key, 0)
						flowed := int64(0)
						switch p {
						case "hour":
							flowed = 1 + int64(time.Since(l.began)/(3600*time.Millisecond))
						case "said":
							flowed = 1 + int64(time.Since(l.began)/time.Second)
						}
						left := d.Limit - taken
						if d.Remaining > min(left+flowed, d.Limit) || d.Remaining < left-since[id]-flowed || d.Degraded {
							t.Errorf("%s: %d of %d are left, want %d (less up to %d of the last moments)", id, d.Remaining, d.Limit, left, since[id])
						}
					}
					t.Logf("%d groups were restored; the nodes took checks after %v", len(before), took)
				})
			})
		}
	}
}

// TestRepeatedClusterRestarts stops a cluster repeatedly, gracefully or not. Each time a disk is lost, or a node
// misses one run and returns with stale data. The recorded usage must be at least what was written, and at most
// what was consumed.
func TestRepeatedClusterRestarts(t *testing.T) {
	machine.Sweep(t)
	for seed := range uint64(cmp.Or(*manyLives, machine.Seeds(1, 3, 10))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, r := newLives(t, seed), rand.New(rand.NewPCG(seed, 3))
				names := []string{"n1", "n2", "n3"}
				l.begin(names...)
				story, taken, away := "", map[string]int64{}, ""
				for life := range 6 {
					add := func(some map[string]int64) {
						for id, n := range some {
							taken[id] += n
						}
					}
					add(l.spend(r, 60))
					time.Sleep(1100 * time.Millisecond)
					since := map[string]int64{}
					if r.IntN(2) == 0 {
						story += " SIGTERM"
						for _, i := range r.Perm(len(l.living())) {
							l.leave(l.those(func(m *member) bool { return !m.ended })[min(i, len(l.living())-1)].name)
						}
					} else {
						story += " SIGKILL"
						since = l.spend(r, 10)
						add(since)
						l.kill()
					}
					run := slices.Clone(names)
					switch before := away; r.IntN(3) {
					case 0:
						if away = ""; before == "" { // else two disks would not be there
							lost := names[r.IntN(3)]
							delete(l.disks, lost)
							story += ", the disk of " + lost + " is lost;"
						}
					case 1:
						if away == "" {
							away = names[r.IntN(3)]
						}
						run = slices.DeleteFunc(run, func(name string) bool { return name == away })
						story += ", " + away + " stays away;"
					default:
						away = ""
					}
					time.Sleep(time.Duration(r.IntN(5000)) * time.Millisecond)
					r.Shuffle(len(run), func(i, j int) { run[i], run[j] = run[j], run[i] })
					l.begin(run...)
					for id, all := range taken {
						p, key, _ := strings.Cut(id, "/")
						if p != "month" {
							continue
						}
						d := l.ask(run[0], p, key, 0)
						for wait := 0; d.Degraded && wait < 10; wait++ { // for a node that is a part of a majority, and stays away
							time.Sleep(time.Second)
							d = l.ask(run[0], p, key, 0)
						}
						is := 1000 - d.Remaining
						if is > all || is < all-since[id] {
							t.Fatalf("life %d (%s): %d of %s count as taken, want %d, less up to %d of the last moments", life, story, is, id, all, since[id])
						}
						taken[id] = is
					}
				}
			})
		})
	}
}

// TestOnlyOneNodeRestarts restarts one of three nodes. After a crash the others may still be deciding, so it
// waits until an operator removes them. After a graceful stop they cannot be, so it decides limits after a while,
// and reports what it waits for until then.
func TestOnlyOneNodeRestarts(t *testing.T) {
	machine.Sweep(t)
	for _, left := range []bool{false, true} {
		t.Run(fmt.Sprint("left=", left), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { backAlone(t, left) }) })
	}
}

func backAlone(t *testing.T, left bool) {
	l := newLives(t, 9)
	l.begin("n1", "n2", "n3")
	for i := range 60 {
		l.ask("n1", "month", fmt.Sprint("k", i), 5)
	}
	time.Sleep(time.Second)
	expect, waits := 0, "is waiting for a quorum of its former cluster to return: start n1 and n3"
	if left {
		for _, name := range []string{"n2", "n1", "n3"} {
			l.leave(name)
		}
		expect, waits = 1, "is waiting for the other nodes' disks"
	} else {
		l.kill()
	}
	time.Sleep(time.Second)
	l.beginTold(expect, "n2")
	if s := l.get("n2").Status(); !strings.Contains(s.Waits, waits) {
		t.Errorf("it waits for %q", s.Waits)
	}
	if !left {
		time.Sleep(time.Minute)
		if d := l.ask("n2", "month", "k", 0); !d.Degraded {
			t.Errorf("%+v: one of three members decides", d)
		}
		for _, name := range []string{"n1", "n3"} {
			if err := l.get("n2").ForgetMember(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	began := time.Now()
	for waits := l.get("n2").Status().Waits; waits != ""; waits = l.get("n2").Status().Waits {
		if left && strings.Contains(waits, "is missing settings") { // the others may have changed some since
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("it still %s", l.get("n2").Status().Waits)
		}
		time.Sleep(100 * time.Millisecond)
	}
	if took := time.Since(began); took > 6*time.Second {
		t.Errorf("it went on after %v, want the join timeout, 5 s", took)
	}
	known := 0
	for i := range 60 { // those that it held, or had copies of
		if d := l.ask("n2", "month", fmt.Sprint("k", i), 0); d.Remaining == 995 && !d.Degraded {
			known++
		} else if d.Remaining != 1000 {
			t.Errorf("%+v", d)
		}
	}
	if known < 20 || known > 55 {
		t.Errorf("%d of 60 keys are known on one disk of three, want about 40", known)
	}
}

// TestPartialRestart restarts two of three nodes, which held both copies of some partitions, while the third
// keeps running.
func TestPartialRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, r := newLives(t, 5), rand.New(rand.NewPCG(5, 1))
		l.begin("n1", "n2", "n3")
		before := l.spend(r, 400)
		time.Sleep(time.Second)
		for _, name := range []string{"n1", "n2"} {
			l.disks[name].fill(true)
		}
		l.crash("n1")
		l.crash("n2")
		time.Sleep(2 * time.Second)
		l.disks["n1"].fill(false)
		l.disks["n2"].fill(false)
		var starting sync.WaitGroup
		for _, name := range []string{"n2", "n1"} {
			starting.Go(func() { l.start(name) })
		}
		starting.Wait()
		time.Sleep(5 * time.Second)
		for id, taken := range before {
			p, key, _ := strings.Cut(id, "/")
			d := l.ask("n3", p, key, 0)
			if p == "month" && (d.Remaining != d.Limit-taken || d.Degraded) {
				t.Errorf("%s: %+v, want %d left", id, d, d.Limit-taken)
			}
		}
	})
}

// TestFullDisk: where nothing can be written checks go on, and when something can again all is.
func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLives(t, 6)
		l.begin("n1", "n2", "n3")
		for _, d := range l.disks {
			d.fill(true)
		}
		for i := range 30 {
			if d := l.ask(fmt.Sprint("n", 1+i%3), "month", "k", 1); !d.Allowed || d.Degraded {
				t.Fatalf("check %d: %+v", i, d)
			}
			time.Sleep(100 * time.Millisecond)
		}
		for _, d := range l.disks {
			d.fill(false)
		}
		time.Sleep(12 * time.Second)
		l.kill()
		time.Sleep(time.Second)
		l.begin("n1", "n2", "n3")
		if d := l.ask("n1", "month", "k", 0); d.Remaining != 970 {
			t.Errorf("%+v, want 970 left", d)
		}
	})
}

// TestSimultaneousStopKeepsLastChanges stops all nodes while their replicas lack the last changes.
func TestSimultaneousStopKeepsLastChanges(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		names := fiveNodes[:3]
		l := newQuotasAt(t, 1, names, func(*node.Config) {})
		for round := range int64(4) {
			l.useAll("n1", "open", 10)
			time.Sleep(120 * time.Millisecond)
			l.useAll("n1", "open", 10)
			var leaving sync.WaitGroup
			for _, name := range names {
				leaving.Go(func() { l.leave(name) })
			}
			leaving.Wait()
			l.begin(names...)
			time.Sleep(3 * time.Second)
			l.wantUsed("n1", "open", 120+20*round)
		}
	})
}
