package routing

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/drossel-dev/drossel/ring"
)

func TestChoose(t *testing.T) {
	var nodes []ring.Member
	for i := range 200 {
		nodes = append(nodes, ring.Member{ID: fmt.Sprint("web-", i), Zone: string("aaabc"[i%5]), State: ring.Active})
	}
	chosen := choose(nodes, 31)
	byZone := make(map[string]int)
	for _, n := range nodes {
		if chosen[n.ID] {
			byZone[n.Zone]++
		}
	}
	if want := map[string]int{"a": 11, "b": 10, "c": 10}; !maps.Equal(byZone, want) {
		t.Errorf("seats by zone: %v, want %v", byZone, want)
	}
	slices.Reverse(nodes)
	nodes = append(nodes, ring.Member{ID: "new", State: ring.Joining})
	if !maps.Equal(choose(nodes, 31), chosen) {
		t.Error("the order of the nodes, or one that has not announced its zone, changes the seats")
	}
	for ; len(nodes) > 0; nodes = nodes[1:] {
		next := choose(nodes, 31)
		if len(next) != min(31, len(nodes)) {
			t.Fatalf("%d of %d nodes have a seat", len(next), len(nodes))
		}
		if slices.ContainsFunc(nodes, func(n ring.Member) bool { return chosen[n.ID] && !next[n.ID] }) {
			t.Fatalf("with %d nodes left, a removal has unseated another node", len(nodes))
		}
		chosen = next
	}
}
