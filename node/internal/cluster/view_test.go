package cluster

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/ring"
)

// fixedViews returns the view of each member of a static cluster.
func fixedViews(t *testing.T, size int) (views []*View) {
	t.Helper()
	b, err := ring.NewBuilder(ring.Params{})
	if err != nil {
		t.Fatal(err)
	}
	var members []ring.Member
	for i := range size {
		members = append(members, ring.Member{ID: fmt.Sprintf("node-%d", i), Boot: 1, State: ring.Active})
	}
	r, err := b.Place(members)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range members {
		views = append(views, FixedView(r, m.ID))
	}
	return views
}

// TestRanksAreAPermutation checks that each share of a key belongs to exactly one node.
func TestRanksAreAPermutation(t *testing.T) {
	var views [9][]*View
	for size := 1; size < len(views); size++ {
		views[size] = fixedViews(t, size)
	}
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.IntRange(1, len(views)-1).Draw(t, "nodes")
		id := bucket.ID{Hi: rapid.Uint64().Draw(t, "hi"), Lo: rapid.Uint64().Draw(t, "lo")}
		taken := make([]bool, size)
		for _, v := range views[size] {
			nodes, rank := v.RankOf(id)
			if nodes != size || taken[rank] {
				t.Fatalf("rank %d of %d nodes, of which %v are taken", rank, nodes, taken)
			}
			taken[rank] = true
		}
		if slices.Contains(taken, false) {
			t.Fatalf("%v", taken)
		}
	})
}

// TestRankOutside checks that a node that is not a member shares with all nodes that it knows, so
// that its share does not grow when it learns that the majority has removed it.
func TestRankOutside(t *testing.T) {
	v := fixedViews(t, 5)[4]
	_, before := v.RankOf(bucket.ID{})
	v.Members, v.Rank = v.Members[:3], Outside
	if nodes, rank := v.RankOf(bucket.ID{}); nodes != 5 || rank != before {
		t.Errorf("after its removal: rank %d of %d, want %d of 5", rank, nodes, before)
	}
	v = fixedViews(t, 3)[0]
	v.Self, v.Rank = Outside, Outside
	if nodes, rank := v.RankOf(bucket.ID{}); nodes != 4 || rank != 3 {
		t.Errorf("rank %d of %d, want 3 of 4", rank, nodes)
	}
	if nodes, rank := (&View{Self: Outside, Rank: Outside}).RankOf(bucket.ID{}); nodes != 1 || rank != 0 {
		t.Errorf("without a ring: rank %d of %d, want 0 of 1", rank, nodes)
	}
}
