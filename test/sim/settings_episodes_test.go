package sim

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/nodetest"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/test/machine"
)

// manyPartitions is more than a node recovers at once.
const manyPartitions = 307

// episodes are sequences of faults that chance would rarely produce. Each begins with a healthy cluster.
var episodes = []struct {
	name string
	play func(*history)
}{
	{"an empty seed starts first", (*history).emptySeed},
	{"two clusters restart as one", (*history).restartTwoClusters},
	{"two running clusters meet", (*history).joinTwoClusters},
	{"an empty node leads a restart", (*history).emptyLeader},
	{"a disk is days late", (*history).lateDisk},
	{"nodes stall while they load", (*history).stallWhileLoading},
	{"the majority returns to a minority", (*history).returnToMinority},
	{"all databases are damaged", (*history).damageAll},
	{"a backup is imported late", (*history).importLate},
	{"disks return after a restore", (*history).returnAfterRestore},
}

func TestSettingsEpisodes(t *testing.T) {
	machine.Sweep(t)
	for _, e := range episodes {
		t.Run(e.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newSettingsCluster(t)
				if strings.Contains(e.name, "stall") {
					c.partitions = manyPartitions
				}
				h := newHistory(c, 1, 3)
				h.changeAll(h.names()...)
				e.play(h)
				h.finish()
				h.powerOff() // nothing is merged twice
				h.finish()
			})
		})
	}
}

func TestMergesAreAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(newSettingsCluster(t), 1, 2)
		h.emptySeed()
		merged := make(map[string]bool)
		for _, n := range h.running {
			for _, r := range n.Audit(t.Context(), time.Time{}, 1000).Records {
				if r.Action == "limits.merge" && r.Name == "wallet" && strings.HasSuffix(r.After, "top-ups: 2") {
					merged[r.Key[0]] = true
				}
			}
		}
		if len(merged) != len(h.accounts) {
			t.Errorf("only the merges of %v are audited", merged)
		}
	})
}

// The quorum returns after so long that it removes n2 at once.
func TestRemovedReplicaIsAwaited(t *testing.T) {
	machine.Sweep(t)
	withSettings(t, 4, func(o *settingsOracle) {
		o.kill("n2", "n4")
		time.Sleep(settingsForget + 600*time.Millisecond)
		o.dirs["n4"] = new(dataDir)
		o.start("n4")
		o.settle()
		if err := o.giveUp("n4", "n1"); err != nil {
			o.t.Fatal(err)
		}
		time.Sleep(time.Second)
		o.readAll(o.names()...)
		o.start("n2")
		o.settle()
		o.wantAll()
	})
}

// The node's seeds still list the members that have left.
func TestLastMemberRestarts(t *testing.T) {
	withSettings(t, 2, func(o *settingsOracle) {
		o.stop("n2")
		time.Sleep(time.Second)
		o.stop("n1")
		o.start("n1")
		o.settle()
		o.wantAll()
	})
}

// newName returns the name of a new node with an empty disk.
func (h *history) newName() string {
	name := fmt.Sprint("n", len(h.dirs)+1)
	h.dirs[name] = new(dataDir)
	return name
}

// found starts a node that is its own only seed, while no other runs.
func (h *history) found(name string) {
	h.founder = name
	h.start(name)
	h.founder = ""
	h.settle()
}

// useSecondCluster changes everything in a cluster that has none of the data. A suspension or revocation on
// either side is then expected to stay.
func (h *history) useSecondCluster() {
	for _, s := range h.settings {
		switch s := s.(type) {
		case *customerRecord:
			before := s.suspended
			s.suspended = register[bool]{false}
			defer func() { s.suspended = s.suspended.with(before, true) }()
		case *storedAPIKey:
			before := s.user
			if time.Since(s.changed) > nodetest.RemovedFor-2*time.Hour { // a revocation may be forgotten
				before = append(before, "forgotten")
			}
			defer func() { s.user = s.user.with(before, "") }()
		}
	}
	h.wantChanges(len(h.settings))
	h.spendAll(h.names()...)
}

// with returns the values of r after a merge with an earlier version, in which one value prevails.
func (r register[T]) with(earlier register[T], prevails T) register[T] {
	if !slices.ContainsFunc(earlier, func(v T) bool { return v != prevails }) {
		return earlier
	}
	if slices.Contains(earlier, prevails) {
		return append(r, prevails)
	}
	return r
}

func (h *history) emptySeed() {
	names := h.powerOff()
	if len(names) > 1 {
		h.wipe(names[0])
		h.found(names[0])
	} else {
		h.found(h.newName())
	}
	h.useSecondCluster()
	h.meet()
}

func (h *history) restartTwoClusters() {
	h.powerOff()
	h.found(h.newName())
	h.useSecondCluster()
	h.powerOff()
	h.meet()
}

func (h *history) joinTwoClusters() {
	names := h.powerOff()
	other := h.newName()
	h.found(other)
	h.useSecondCluster()
	h.isolate(other)
	h.start(names...)
	time.Sleep(3 * time.Second)
	h.spendAll(names...)
	h.spendAll(other)
	h.meet()
}

// stopInTurn stops all nodes, and spends at the last. It returns the others.
func (h *history) stopInTurn() []string {
	names := h.names()
	others := names[:len(names)-1]
	for _, name := range others {
		h.stop(name)
	}
	h.spendAll(h.names()...)
	h.stop(h.names()...)
	return others
}

func (h *history) emptyLeader() {
	others := h.stopInTurn()
	if len(others) > 1 {
		h.wipe(others[0])
	}
	h.start(others...)
	time.Sleep(8 * time.Second)
}

func (h *history) lateDisk() {
	others := h.stopInTurn()
	for range 2 {
		h.start(others...)
		time.Sleep(5 * time.Second)
		h.spendAll(h.ready()...)
		h.powerOff()
		time.Sleep(time.Duration(25+h.random.IntN(100)) * time.Hour)
	}
}

// stallWhileLoading restarts all nodes but one, which is enough for every setting and balance.
func (h *history) stallWhileLoading() {
	if len(h.running) < 3 {
		return
	}
	names := h.powerOff()[1:]
	h.readTime.Store(int64(250 * time.Millisecond))
	h.start(names...)
	for range 6 {
		time.Sleep(time.Duration(400+h.random.IntN(400)) * time.Millisecond)
		h.isolate(names[:len(names)/2]...)
		time.Sleep(500 * time.Millisecond)
		h.isolate()
	}
	h.readTime.Store(0)
	h.wantAll()
	h.wantAccounts()
}

func (h *history) returnToMinority() {
	names := h.names()
	h.isolate(names[0])
	time.Sleep(settingsHeal + 3*time.Second)
	h.spendAll(names[1:]...)
	h.kill(names[1:]...)
	h.isolate()
}

// backUp returns a function that imports the cluster's present state into the disk of a stopped node.
func (h *history) backUp() (restore func(name string)) {
	var file bytes.Buffer
	if _, err := store.Backup(h.t.Context(), h.running[h.names()[0]].Node, &file); err != nil {
		h.t.Fatal(err)
	}
	return func(name string) {
		h.say("import into %s", name)
		h.withStore(name, func(dir string) error {
			_, err := store.Import(bytes.NewReader(file.Bytes()), dir, nil)
			return err
		})
	}
}

func (h *history) damageAll() {
	restore := h.backUp()
	names := h.powerOff()
	for _, name := range names {
		h.say("the database of %s is damaged", name)
		h.withStore(name, func(dir string) error { return os.Truncate(filepath.Join(dir, "drossel.db"), 10_000) })
	}
	h.start(names...)
	h.settle()
	h.readAll(names...)
	h.readBalances()
	h.wantChanges(0)
	for _, name := range h.powerOff() {
		restore(name)
	}
	h.meet()
}

func (h *history) importLate() {
	restore := h.backUp()
	names := h.powerOff()
	for _, name := range names {
		h.dirs[name] = new(dataDir)
	}
	h.found(names[0])
	h.useSecondCluster()
	for range 2 {
		h.powerOff()
		restore(names[0])
		h.found(names[0])
	}
	h.meet()
}

func (h *history) returnAfterRestore() {
	restore := h.backUp()
	h.spendAll(h.names()...)
	h.powerOff()
	name := h.newName()
	restore(name)
	h.found(name)
	h.spendAll(name)
	h.meet()
}
