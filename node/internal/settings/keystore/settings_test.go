package keystore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/base/shardmap"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/settings/lineage"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

const partitions = 4

func partition(id bucket.ID) int { return int(id.Hi % partitions) }

// network connects Settings that call each other directly, and assigns the partitions.
type network struct {
	mu      sync.Mutex
	owners  [partitions]string
	down    string // a node that nobody reaches
	changed chan struct{}
	nodes   map[string]*node
}

// node is one of them, with its disk.
type node struct {
	*network
	*Settings
	cluster.Peers // nil: Settings use only Call

	name string
	disk map[bucket.ID]table.Entry
	err  error // of the disk

	calling func(to string) // if not nil, is called before each call to another node
}

func (c *network) locked(do func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	do()
}

// own gives a partition to a node.
func (c *network) own(part int, name string) {
	c.locked(func() {
		c.owners[part] = name
		close(c.changed)
		c.changed = make(chan struct{})
	})
}

func (n *node) Owner(part int) (peer string, self bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.owners[part] == n.name {
		return "", true
	}
	return n.owners[part], false
}

func (n *node) Decides(part int, _ bucket.Instant) bool {
	_, self := n.Owner(part)
	return self
}

func (n *node) HasCopies() bool { return len(n.nodes) > 1 }

func (n *node) Changed() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}

func (n *node) Call(_ context.Context, id string, m protocol.Method, body []byte) ([]byte, error) {
	n.mu.Lock()
	to, down := n.nodes[id], n.down == id
	n.mu.Unlock()
	if down {
		return nil, errors.New("not connected")
	}
	if n.calling != nil {
		n.calling(id)
	}
	return to.cfg.Mux.Answer(protocol.Hello{ID: n.name}, m, body)
}

func (n *node) Entries(after bucket.ID, most int) (all []table.Entry, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, e := range n.disk {
		if compareIDs(id, after) > 0 {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, func(a, b table.Entry) int { return compareIDs(a.ID, b.ID) })
	return all[:min(most, len(all))], n.err
}

func (n *node) KeepEntries(overrides []table.Entry) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.err != nil {
		return n.err
	}
	for _, o := range overrides {
		if o.Number > n.disk[o.ID].Number {
			n.disk[o.ID] = o
		}
	}
	return nil
}

func (n *node) ForgetEntries(overrides []table.Entry) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, o := range overrides {
		if n.disk[o.ID].Number == o.Number {
			delete(n.disk, o.ID)
		}
	}
	return nil
}

func (n *node) Now() bucket.Instant { return bucket.Instant(time.Hour) }

// newCluster makes nodes. The first one owns all partitions.
func newCluster(t *testing.T, names ...string) (nodes []*node) {
	t.Helper()
	c := &network{changed: make(chan struct{}), nodes: make(map[string]*node)}
	for part := range c.owners {
		c.owners[part] = names[0]
	}
	for _, name := range names {
		n := &node{network: c, name: name, disk: make(map[bucket.ID]table.Entry)}
		var tables [2]*table.Table
		for i := range tables {
			var err error
			if tables[i], err = table.New(partitions, 1<<20, table.NewLimits(100), table.Lending{}); err != nil {
				t.Fatal(err)
			}
			tables[i].SaveEntries()
		}
		n.Settings = New(Config{
			Name: name, Logger: slog.New(slog.DiscardHandler), Clock: n, Partitions: partitions, Partition: partition,
			Owned: tables[0], Copies: tables[1], Routes: n, Peers: n, Mux: new(cluster.Mux), Store: n,
			Custody: knownSettings{copies: len(names) > 1},
		})
		c.nodes[name] = n
		nodes = append(nodes, n)
	}
	return nodes
}

// run runs something until the test ends.
func run(t *testing.T, do func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		do(ctx)
		close(ended)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
}

func id(i int) bucket.ID { return bucket.ID{Hi: uint64(i), Lo: 1} }

// textOf returns the override that a node has for a key that it owns.
func (n *node) textOf(t *testing.T, id bucket.ID) string {
	t.Helper()
	o, _, err := n.cfg.Owned.EntryOf(partition(id), id)
	if err != nil {
		t.Fatal(err)
	}
	return o.Text
}

// TestSet sets overrides at a node that owns one key. Of the others one has an owner at once, one later, and one never.
func TestSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		a, b := nodes[0], nodes[1]
		b.own(1, "b")
		b.own(2, "")
		b.own(3, "")
		time.AfterFunc(time.Second, func() { b.own(2, "a") })
		begun := time.Now()
		results := b.Set(t.Context(), []protocol.Entry{{ID: id(0), Text: "x"}, {ID: id(1), Text: "y"}, {ID: id(2), Text: "z"}, {ID: id(3), Text: "u"}})
		if took := time.Since(begun); took != ownerTimeout {
			t.Errorf("it took %v, want %v", took, ownerTimeout)
		}
		for i, owner := range []string{"a", "b", "a"} {
			if r := results[i]; r.Err != nil || r.Owner != owner || r.Number == 0 || !r.Kept || !r.Copied {
				t.Errorf("%d: %+v", i, r)
			}
		}
		if !errors.Is(results[3].Err, policy.ErrUnavailable) {
			t.Errorf("without an owner: %+v", results[3])
		}
		for i, want := range []string{"x", "y", "z"} {
			for _, n := range nodes {
				if o, owner, err := n.Get(t.Context(), id(i)); o.Text != want || o.Number != results[i].Number || owner != results[i].Owner || err != nil {
					t.Errorf("%d at %s: %+v of %s, %v, want %s", i, n.name, o, owner, err, want)
				}
			}
		}
		if _, _, err := a.Get(t.Context(), id(3)); !errors.Is(err, policy.ErrUnavailable) {
			t.Errorf("%v, want ErrUnavailable", err)
		}
	})
}

// TestResendIsIdempotent: an override that is sent again until it has a copy keeps its number, so it does not replace a change by somebody else.
func TestResendIsIdempotent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newCluster(t, "a")[0]
		mine := newBatch([]protocol.Entry{{ID: id(0), Text: "mine"}})
		a.send(t.Context(), mine, mine.indexes())
		other := a.Set(t.Context(), []protocol.Entry{{ID: id(0), Text: "other"}})[0]
		a.send(t.Context(), mine, mine.indexes())
		if number := mine.overrides[0].Number; number == 0 || number >= other.Number || mine.results[0].Number != number {
			t.Errorf("number %d, reported as %d; the other has %d", number, mine.results[0].Number, other.Number)
		}
		if text := a.textOf(t, id(0)); text != "other" {
			t.Errorf("the key has %q", text)
		}
	})
}

// TestFailingDisk: while the disk fails only the newest override of each key waits, and all are written when it works again.
func TestFailingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newCluster(t, "a")[0]
		run(t, a.Run)
		a.locked(func() { a.err = errors.New("disk full") })
		for i := range 100 {
			if r := a.Set(t.Context(), []protocol.Entry{{ID: id(0), Text: fmt.Sprint(i)}})[0]; r.Err != errUnsaved || r.Kept {
				t.Fatalf("%+v", r)
			}
		}
		synctest.Wait()
		if w := len(a.writer.pending); w != 1 {
			t.Errorf("%d overrides of one key wait", w)
		}
		a.locked(func() { a.err = nil })
		time.Sleep(2 * saveInterval)
		synctest.Wait()
		if len(a.disk) != 1 || lineage.Text(a.disk[id(0)].Text) != "99" {
			t.Errorf("on disk are %v", a.disk)
		}
	})
}

// TestRestore: a node that starts offers what it has on disk to the owners. It deletes what is outdated there.
func TestRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		a, b := nodes[0], nodes[1]
		b.own(1, "b")
		newer := a.Set(t.Context(), []protocol.Entry{{ID: id(4), Text: "new"}})[0].Number
		a.locked(func() {
			for _, o := range []table.Entry{
				{ID: id(0), Number: 7, Text: "of another"}, {ID: id(1), Number: 7, Text: "own"},
				{ID: id(4), Number: newer - 1, Text: "replaced"}, {ID: id(8), Number: 7}, // removed long ago
			} {
				b.disk[o.ID] = o
			}
		})
		run(t, b.Run)
		begun := time.Now()
		b.Restore(t.Context())
		if took := time.Since(begun); took != 0 {
			t.Errorf("it took %v", took)
		}
		if x, y, z := a.textOf(t, id(0)), b.textOf(t, id(1)), a.textOf(t, id(4)); x != "of another" || y != "own" || z != "new" {
			t.Errorf("%q, %q, %q", x, y, z)
		}
		b.locked(func() {
			if _, ok := b.disk[id(1)]; len(b.disk) != 2 || !ok {
				t.Errorf("on disk are %v", b.disk)
			}
		})
	})
}

// TestOffer: overrides whose owner cannot be reached follow when it can, and those of a partition are offered again on request.
func TestOffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		a, b := nodes[0], nodes[1]
		b.locked(func() {
			b.down = "a"
			b.disk[id(0)] = table.Entry{ID: id(0), Number: 7, Text: "x"}
		})
		run(t, b.Run)
		begun := time.Now()
		b.Restore(t.Context())
		if took := time.Since(begun); took != restoreTimeout {
			t.Errorf("it took %v, want %v", took, restoreTimeout)
		}
		b.locked(func() { b.down = "" })
		time.Sleep(maxOfferPause)
		if text := a.textOf(t, id(0)); text != "x" {
			t.Errorf("the owner has %q", text)
		}
		b.locked(func() { b.disk[id(4)] = table.Entry{ID: id(4), Number: 7, Text: "y"} })
		time.Sleep(time.Minute)
		if text := a.textOf(t, id(4)); text != "" {
			t.Errorf("the owner has %q, and nobody has asked for an offer", text)
		}
		b.Offer(1)
		synctest.Wait()
		if text := a.textOf(t, id(4)); text != "" {
			t.Errorf("the owner has %q, and an offer of another partition was asked for", text)
		}
		b.Offer(0)
		synctest.Wait()
		if text := a.textOf(t, id(4)); text != "y" {
			t.Errorf("the owner has %q after the partition was offered", text)
		}
	})
}

// TestOfferAfterRecovery: an owner that recovers a partition takes overrides as soon as it decides, though no route changes then, and though they
// were offered in vain for a while.
func TestOfferAfterRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		a, b := nodes[0], nodes[1]
		b.locked(func() { b.disk[id(0)] = table.Entry{ID: id(0), Number: 7, Text: "x"} })
		a.cfg.Owned.Close(0)
		run(t, b.Run)
		b.Restore(t.Context())
		time.Sleep(5 * time.Second)
		a.cfg.Owned.Open(0, 1)
		time.Sleep(minOfferPause)
		synctest.Wait()
		if text := a.textOf(t, id(0)); text != "x" {
			t.Errorf("%v after the partition has opened its key has %q", minOfferPause, text)
		}
	})
}

// TestRoutesChangeDuringOffer: if the owner changes while overrides are offered to the old one, the new one gets them at once.
func TestRoutesChangeDuringOffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b", "c")
		a, b, c := nodes[0], nodes[1], nodes[2]
		b.locked(func() { b.disk[id(0)] = table.Entry{ID: id(0), Number: 7, Text: "x"} })
		a.cfg.Owned.Close(0)
		b.calling = func(to string) {
			if to == "a" {
				b.own(0, "c")
			}
		}
		run(t, b.offerLoop)
		synctest.Wait() // no time passes
		if text := c.textOf(t, id(0)); text != "x" {
			t.Errorf("the new owner has %q", text)
		}
	})
}

// TestUnreadableDisk: while overrides can't be read from disk that is tried again, and logged, every 10 s.
func TestUnreadableDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newCluster(t, "a")[0]
		var log bytes.Buffer
		a.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		a.err = errors.New("unreadable")
		run(t, a.offerLoop)
		time.Sleep(time.Minute - time.Second)
		synctest.Wait()
		if n := strings.Count(log.String(), "cannot read overrides from disk"); n != 6 {
			t.Errorf("%d lines in a minute, want 6", n)
		}
	})
}

// TestOfferDaily: once a day a node offers all that it has on disk.
func TestOfferDaily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		a, b := nodes[0], nodes[1]
		run(t, b.offerLoop)
		synctest.Wait()
		b.locked(func() { b.disk[id(0)] = table.Entry{ID: id(0), Number: 7, Text: "x"} })
		time.Sleep(offerAllInterval - time.Second)
		if text := a.textOf(t, id(0)); text != "" {
			t.Errorf("the owner has %q before the day is over", text)
		}
		time.Sleep(2 * time.Second)
		if text := a.textOf(t, id(0)); text != "x" {
			t.Errorf("the owner has %q after a day", text)
		}
	})
}

// TestCache: a shard is bounded, the count is right, and finding allocates nothing.
func TestCache(t *testing.T) {
	var c Cache
	if _, ok := c.Find(id(1)); ok || !c.IsEmpty() {
		t.Error("an empty cache has something")
	}
	for i := range maxCached + 10 {
		c.Learn(id(shardmap.Shards*i), "x", time.Second)
	}
	if n := c.count.Load(); n != maxCached {
		t.Errorf("%d in one shard, want %d", n, maxCached)
	}
	last := id(shardmap.Shards * (maxCached + 9))
	if o, ok := c.Find(last); !ok || o != (Override{"x", time.Second}) {
		t.Errorf("%v, %v", o, ok)
	}
	if n := testing.AllocsPerRun(100, func() { c.Find(last) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
	for i := range maxCached + 10 {
		c.Learn(id(shardmap.Shards*i), "", 0)
	}
	if !c.IsEmpty() {
		t.Errorf("%d are left", c.count.Load())
	}
}

// knownSettings is the Custody of a healthy cluster. Entries count as replicated at once if copies is set.
type knownSettings struct{ copies bool }

func (knownSettings) Access(int) Access               { return ReadWrite }
func (knownSettings) InMinority() bool                { return false }
func (knownSettings) SaveRoster()                     {}
func (knownSettings) IsOutdated(context.Context) bool { return false }
func (knownSettings) Reconciled()                     {}

func (k knownSettings) MarkCopied(_ []protocol.Entry, results []protocol.EntryResult) []string {
	for i := range results {
		results[i].Copied = k.copies
	}
	return nil
}
