package keystore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// manyEntries is more than three pages, and more than a table of newCluster has room for.
const manyEntries = 3*readBatch + 1

func (n *node) fillDisk() {
	for i := range manyEntries {
		n.disk[id(i)] = table.Entry{ID: id(i), Number: 7, Text: "stored override"}
	}
}

// interceptor calls before ahead of each call, which fails if before does.
type interceptor struct {
	*node
	before func(ctx context.Context, m protocol.Method, body []byte) error
}

func (p interceptor) Call(ctx context.Context, id string, m protocol.Method, body []byte) ([]byte, error) {
	if err := p.before(ctx, m, body); err != nil {
		return nil, err
	}
	return p.node.Call(ctx, id, m, body)
}

// delayCalls makes the calls of n take the given times, in a cycle.
func (n *node) delayCalls(delays ...time.Duration) {
	calls := -1
	n.cfg.Peers = interceptor{n, func(ctx context.Context, _ protocol.Method, _ []byte) error {
		calls++
		select {
		case <-ctx.Done():
		case <-time.After(delays[calls%len(delays)]):
		}
		return ctx.Err()
	}}
}

func (n *node) wantAllStored(t *testing.T) {
	t.Helper()
	for i := range manyEntries {
		if n.textOf(t, id(i)) == "" {
			t.Fatalf("entry %d is missing", i)
		}
	}
}

func TestRestoreWaitsWhileItProgresses(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		a, b := nodes[0], nodes[1]
		b.fillDisk()
		b.delayCalls(offerTimeout - time.Millisecond)
		run(t, b.Run)
		b.Restore(t.Context())
		a.wantAllStored(t)
		r := a.Set(t.Context(), []protocol.Entry{{ID: id(manyEntries), Text: "new"}})[0]
		if r.Err == nil || !strings.Contains(r.Err.Error(), "--table-bytes") {
			t.Errorf("a new override in a full table: %+v", r)
		}
		if r := a.Set(t.Context(), []protocol.Entry{{ID: id(0)}})[0]; r.Err != nil {
			t.Errorf("a removal in a full table: %v", r.Err)
		}
	})
}

func TestOfferResumesAfterTimeout(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		nodes[1].fillDisk()
		nodes[1].delayCalls(0, offerTimeout+time.Millisecond)
		run(t, nodes[1].offerLoop)
		time.Sleep(4 * maxOfferPause)
		nodes[0].wantAllStored(t)
	})
}

func TestLoadTimesOutPerPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		a := nodes[0]
		nodes[1].fillDisk()
		put := func(part int, entries []table.Entry) { a.cfg.Owned.LoadEntries(part, entries, false) }
		a.delayCalls(loadPageTimeout - time.Millisecond)
		if err := a.Load(t.Context(), "b", []int{0, 1, 2, 3}, put); err != nil {
			t.Fatal(err)
		}
		a.wantAllStored(t)
		a.delayCalls(0, loadPageTimeout+time.Millisecond)
		if err := a.Load(t.Context(), "b", []int{0}, put); err == nil {
			t.Error("a partial load succeeded")
		}
	})
}

// A batch of several frames keeps each override in one call with its name and its stamp.
func TestConflictsAcrossFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := newCluster(t, "a", "b")
		a, b := nodes[0], nodes[1]
		b.cfg.Peers = interceptor{b, func(_ context.Context, _ protocol.Method, body []byte) error {
			if len(body) > protocol.MaxCallBody {
				t.Errorf("a call of %d bytes", len(body))
			}
			return nil
		}}
		changes := make([]Change, 1000)
		for i := range changes {
			changes[i] = Change{
				Entry: protocol.Entry{ID: id(i), Text: "x"}, Base: &protocol.Entry{Number: uint64(i % 100)},
				Name:   policy.ListedKey{Policy: "api", Parts: []string{strings.Repeat("n", 2000)}},
				Stamps: []protocol.Entry{Stamp(bucket.ID{Hi: uint64(i), Lo: 2})},
			}
		}
		for i, r := range b.Apply(t.Context(), changes) {
			wins := i%100 == 0
			if wins && r.Err != nil || !wins && !errors.Is(r.Err, ErrConflict) {
				t.Fatalf("change %d: %v", i, r.Err)
			}
		}
		if len(a.disk) != 30 {
			t.Errorf("%d entries are stored, want 3 for each of 10 changes", len(a.disk))
		}
	})
}

func TestNameThatDoesNotFitIsReported(t *testing.T) {
	a := newCluster(t, "a")[0]
	changes := make([]Change, 600)
	for i := range changes {
		changes[i].Entry = protocol.Entry{ID: id(i), Text: "x"}
		changes[i].Name = policy.ListedKey{Policy: "api", Parts: []string{strings.Repeat("n", 2000)}}
	}
	warned := slices.DeleteFunc(a.Apply(t.Context(), changes), func(r policy.KeyResult) bool { return r.Warning == "" })
	page, err := a.List(t.Context(), policy.KeyQuery{})
	if err != nil || len(warned) == 0 || len(page.Keys)+len(warned) != len(changes) {
		t.Errorf("%d listed and %d warnings of %d: %v", len(page.Keys), len(warned), len(changes), err)
	}
}

func TestSlowReplicationIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newCluster(t, "a", "b")[0]
		a.cfg.Custody = knownSettings{copies: false}
		began := time.Now()
		r := a.Set(t.Context(), []protocol.Entry{{ID: id(0), Text: "x"}})[0]
		if r.Err != ErrUnconfirmed || !r.Kept || r.Copied || time.Since(began) != replicaTimeout {
			t.Errorf("%+v after %v", r, time.Since(began))
		}
	})
}

func TestSlowListContinuesOnNextPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newCluster(t, "a", "b")[1]
		for i := range partitions {
			b.Apply(t.Context(), []Change{{Entry: protocol.Entry{ID: id(i), Text: "x"}, Name: policy.ListedKey{Policy: "api"}}})
		}
		b.calling = func(string) { time.Sleep(pageTime + time.Millisecond) }
		var q policy.KeyQuery
		for i := range partitions {
			page, err := b.List(t.Context(), q)
			if err != nil || len(page.Keys) != 1 || (page.Next == "") != (i == partitions-1) {
				t.Fatalf("page %d: %+v, %v", i, page, err)
			}
			q.After = page.Next
		}
	})
}

func TestReplicaIsSavedAtShutdown(t *testing.T) {
	a := newCluster(t, "a")[0]
	a.cfg.Copies.LoadEntries(0, []table.Entry{{ID: id(0), Number: 7, Text: "x"}}, false)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	a.Run(ctx)
	if len(a.disk) != 1 {
		t.Errorf("on disk: %v", a.disk)
	}
}

func FuzzDecodeSwap(f *testing.F) {
	f.Add(appendSwap(nil, []protocol.Entry{{ID: id(1), Text: "x"}, {ID: id(2)}}, []precondition{hasNumber + 7, attached}))
	f.Fuzz(func(t *testing.T, body []byte) {
		entries, conditions, err := decodeSwap(body)
		if err != nil {
			return
		}
		gotEntries, gotConditions, err := decodeSwap(appendSwap(nil, entries, conditions))
		if err != nil || !slices.Equal(gotEntries, entries) || !slices.Equal(gotConditions, conditions) {
			t.Errorf("the round trip gives %v, %v, %v", gotEntries, gotConditions, err)
		}
	})
}
