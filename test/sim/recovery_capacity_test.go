package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/test/machine"
)

// smallTable is close to the minimum for smallRing partitions. It holds about 1,400 keys.
const smallTable, smallRing = 96 << 10, 31

// customers is a cluster with small tables, in which every customer has used 100 of a quota.
type customers struct {
	*lives
	count int
}

// newCustomers adds customers until the fullest table has the given share of its bound.
func newCustomers(t *testing.T, seed uint64, names []string, fill float64, change func(*node.Config)) *customers {
	c := &customers{lives: newQuotasAt(t, seed, names, func(c *node.Config) {
		c.TableBytes = smallTable
		c.Ring.Partitions = smallRing
		if change != nil {
			change(c)
		}
	})}
	isFilled := func(m *member) bool { return float64(m.Stats().Table.Bytes) >= fill*smallTable }
	for !slices.ContainsFunc(c.living(), isFilled) {
		var asking sync.WaitGroup
		for range 50 {
			key := fmt.Sprint("c", c.count)
			asking.Go(func() { c.ask("n1", "open", key, 100) })
			c.count++
		}
		asking.Wait()
	}
	time.Sleep(time.Second)
	return c
}

// survey counts the customers with the wrong usage, and those that a fallback decides.
func (c *customers) survey() (wrong, degraded int64) {
	var asking sync.WaitGroup
	at := c.living()[0].name
	for i := range c.count {
		asking.Go(func() {
			if d := c.ask(at, "open", fmt.Sprint("c", i), 0); d.Degraded {
				atomic.AddInt64(&degraded, 1)
			} else if d.Remaining != 900 {
				atomic.AddInt64(&wrong, 1)
			}
		})
		if i%500 == 0 {
			asking.Wait()
		}
	}
	asking.Wait()
	return wrong, degraded
}

func (c *customers) wantExact() {
	c.t.Helper()
	if wrong, degraded := c.survey(); wrong+degraded > 0 {
		c.t.Errorf("of %d customers, %d have the wrong usage and %d are degraded", c.count, wrong, degraded)
	}
}

// An eagerDisk asks for a compaction after every write, and may fail to read.
type eagerDisk struct {
	node.GroupStore
	read func() error
}

func (d eagerDisk) KeepBatches(some []node.Batch) (bool, error) {
	_, err := d.GroupStore.KeepBatches(some)
	return true, err
}

func (d eagerDisk) Batches(do func(node.Batch) error) error {
	if d.read != nil {
		if err := d.read(); err != nil {
			return err
		}
	}
	return d.GroupStore.Batches(do)
}

func compactEagerly(c *node.Config) { c.Groups = eagerDisk{GroupStore: c.Groups} }

// TestRestoreLargerThanFirstNode restores five tables onto one node. What does not fit must stay
// on disk, through compactions and a crash, until other nodes join.
func TestRestoreLargerThanFirstNode(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCustomers(t, 1, fiveNodes, 0.85, compactEagerly)
		c.kill()
		backup := new(groupDisk)
		for _, name := range fiveNodes {
			backup.batches = append(backup.batches, c.disks[name].batches...)
			c.disks[name] = new(groupDisk)
		}
		c.disks["n1"] = backup
		c.begin("n1")
		for range 10 {
			c.askAll("n1", "open", 1)
			time.Sleep(11 * time.Second)
		}
		if wrong, degraded := c.survey(); wrong > 0 || degraded == 0 {
			t.Errorf("%d customers have the wrong usage and %d are degraded, want only the latter", wrong, degraded)
		}
		if s := c.get("n1").Status(); s.TableBytes > 5*smallTable/2 || !strings.Contains(s.Waits, "stay on disk") {
			t.Errorf("the table has %d bytes, and the node reports %q", s.TableBytes, s.Waits)
		}
		c.kill()
		c.begin("n1")
		c.expect = 0
		for _, name := range fiveNodes[1:] {
			c.start(name)
		}
		time.Sleep(5 * time.Second)
		c.wantExact()
	})
}

func TestFullTablesSurviveRestartAndCrash(t *testing.T) {
	machine.Sweep(t)
	withAndWithoutDisks(t, func(t *testing.T, disks bool) {
		c := newCustomers(t, 2, fiveNodes[:3], 0.85, func(c *node.Config) {
			if !disks {
				c.Groups = nil
			}
		})
		for _, name := range fiveNodes[:3] {
			c.leave(name)
			time.Sleep(time.Second)
			c.start(name)
			time.Sleep(3 * time.Second)
		}
		c.crashNow("n2")
		time.Sleep(3 * time.Second)
		c.wantExact()
	})
}

// TestStarvationWithFullTables causes more takeovers than the memory budget of merges holds.
func TestStarvationWithFullTables(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	for seed := range uint64(1) {
		withAndWithoutDisks(t, func(t *testing.T, disks bool) {
			c := newCustomers(t, seed, fiveNodes, 0.8, func(c *node.Config) {
				compactEagerly(c)
				if !disks {
					c.Groups = nil
				}
			})
			c.starve(seed, 20*time.Second)
			time.Sleep(10 * time.Second)
			c.wantExact()
		})
	}
}

// TestUnreadableDisksAreMergedLater checks that a read error counts neither as an empty disk nor as
// permission to compact it.
func TestUnreadableDisksAreMergedLater(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		c := newCustomers(t, 3, fiveNodes[:3], 0.5, func(c *node.Config) {
			c.Groups = eagerDisk{c.Groups, func() error {
				if broken.Load() && c.Name != "n1" {
					return errDiskFull
				}
				return nil
			}}
		})
		c.kill()
		broken.Store(true)
		c.begin(fiveNodes[:3]...)
		time.Sleep(5 * time.Second)
		broken.Store(false)
		time.Sleep(2 * time.Second)
		c.wantExact()
	})
}

// TestNewCustomersWhileTablesOverflow adds customers while two nodes hold the keys of three.
func TestNewCustomersWhileTablesOverflow(t *testing.T) {
	machine.Sweep(t)
	addCustomersWithoutRoom(t, 2)
}

func TestNewCustomersWhileTablesAreFull(t *testing.T) {
	machine.Sweep(t)
	addCustomersWithoutRoom(t, 3)
}

// addCustomersWithoutRoom checks that what fallbacks admit is charged when there is room again.
func addCustomersWithoutRoom(t *testing.T, remaining int) {
	synctest.Test(t, func(t *testing.T) {
		c := newCustomers(t, 4, fiveNodes[:3], 0.95, nil)
		for _, name := range fiveNodes[remaining:3] {
			c.leave(name)
		}
		degraded := 0
		for degraded < 20 {
			if c.ask("n1", "open", fmt.Sprint("c", c.count), 100).Degraded {
				degraded++
			}
			c.count++
		}
		time.Sleep(time.Second)
		c.expect = 0
		var starting sync.WaitGroup
		c.disks["n4"], c.disks["n5"] = new(groupDisk), new(groupDisk)
		for _, name := range fiveNodes[remaining:] {
			starting.Go(func() { c.start(name) })
		}
		starting.Wait()
		time.Sleep(5 * time.Second)
		c.wantExact()
	})
}

func TestStatusWarnsOfCapacity(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCustomers(t, 5, fiveNodes[:3], 0.7, nil)
		anyNode := func(is func(overview.Capacity) bool) bool {
			return slices.ContainsFunc(c.living(), func(m *member) bool { return is(m.Status().Capacity) })
		}
		if !anyNode(overview.Capacity.LacksHeadroom) {
			t.Error("three tables that are 70 % full report headroom")
		}
		c.expect = 0
		for _, name := range fiveNodes[3:] {
			c.disks[name] = new(groupDisk)
			c.start(name)
		}
		for _, full := range []bool{true, false} {
			c.disks["n2"].fill(full)
			c.askAll("n1", "open", 1)
			time.Sleep(11 * time.Second)
			if got := c.get("n2").Status().Capacity; got.WritesFail != full {
				t.Errorf("the disk is full: %v, and the node reports %+v", full, got)
			}
		}
		if anyNode(func(c overview.Capacity) bool { return c.LacksHeadroom() || c.IncompleteReplicas() > 0 }) {
			t.Error("five nodes still warn")
		}
	})
}

// TestLeaveOutlastsItsTimeout checks that only a leave without progress times out.
func TestLeaveOutlastsItsTimeout(t *testing.T) {
	machine.Heavy(t)
	machine.SkipRace(t)
	synctest.Test(t, func(t *testing.T) {
		const timeout = 2 * time.Second
		l := newQuotasAt(t, 6, fiveNodes[:3], func(c *node.Config) { c.Ring.Partitions = 1021 })
		leave := func(name string, timeout time.Duration) (time.Duration, error) {
			began := time.Now()
			ctx, cancel := node.LeaveContext(l.get(name).Node, timeout)
			defer cancel()
			err := l.get(name).Leave(ctx)
			return time.Since(began), err
		}
		l.slow.Store(int64(60 * time.Millisecond))
		if took, err := leave("n3", timeout); err != nil || took <= timeout {
			t.Errorf("a slow leave took %v: %v; want success after more than %v", took, err, timeout)
		}
		l.slow.Store(0)
		time.Sleep(time.Second)
		l.wantUsed("n1", "open", 100)
		l.cut("n2")
		if took, err := leave("n2", timeout/4); !errors.Is(err, context.DeadlineExceeded) || took != timeout/4 {
			t.Errorf("a stalled leave took %v: %v; want a timeout after %v", took, err, timeout/4)
		}
	})
}
