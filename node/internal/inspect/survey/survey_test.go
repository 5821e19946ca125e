package survey

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/overview"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func TestHistory(t *testing.T) {
	var h History
	seconds := 0
	read := func() map[Name]Figures {
		all := make(map[Name]Figures)
		for i := range 300 {
			all[Name{Policy: fmt.Sprint(i)}] = Figures{Admitted: float64(i * seconds)}
		}
		return all
	}
	for ; seconds < 65; seconds++ {
		h.Record(noon.Add(time.Duration(seconds)*time.Second), read)
	}
	rates := h.Read(noon.Add(65*time.Second), read)
	for policy, want := range map[string]string{"100": "[0 100 100 100 100 100 100 100]", "99": "[0 0 0 0 0 0 0 99]"} { // only the 200 busiest have a past
		if got := fmt.Sprint(rates.Series(Name{Policy: policy}, Admitted, 1)[overview.Steps-8:]); got != want {
			t.Errorf("policy %s has %s, want %s", policy, got, want)
		}
	}
	if old := h.Read(noon.Add(time.Hour), read).Series(Name{Policy: "100"}, Admitted, 1); slices.Max(old[:overview.Steps-1]) > 0 {
		t.Errorf("an hour later it has %v", old)
	}
}

// TestJournal: a lost node is shown after it was dropped, until another one takes its place.
func TestJournal(t *testing.T) {
	var j Journal
	member := func(name, state string) overview.Node {
		return overview.Node{Name: name, State: state, Listed: true, Heard: noon}
	}
	a := member("a", "active")
	j.Policies(noon, "none")
	for _, step := range []struct {
		nodes       []overview.Node
		owner, want string
	}{
		{[]overview.Node{a, member("b", "active")}, "b", "active 0 [{b b 1}] Policies in force: none."},
		{[]overview.Node{a, member("b", overview.Silent)}, "b", "silent 1 [{b b 1}] b fell silent."},
		{[]overview.Node{a, member("b", overview.Lost)}, "a", "lost 0 [{b a 1}] b was lost."},
		{[]overview.Node{a}, "a", "gone 0 [{b a 1}] b was dropped from the members."},
		{[]overview.Node{a, member("c", "active")}, "c", "active 0 [{c c 1}] c joined."},
		{[]overview.Node{a}, "a", "active 0 [{a a 1}] c left."},
	} {
		o := overview.Overview{Time: noon}
		j.Describe(&o, step.nodes, []string{step.owner})
		if got := fmt.Sprintf("%s %d %v %s", o.Nodes[len(o.Nodes)-1].State, o.Unowned, o.Moves, o.Events[len(o.Events)-1].Text); got != step.want {
			t.Errorf("%s, want %s", got, step.want)
		}
	}
}
