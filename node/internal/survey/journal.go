package survey

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node/overview"
)

const (
	maxEvents = 200
	// goneFor is how long a node is shown that was lost and then dropped, unless another one joins in its place.
	goneFor = overview.Steps * overview.Step
)

// Journal remembers how members and policies have changed, as one node has seen it. The zero value is ready for use, and safe for concurrent use.
type Journal struct {
	mu       sync.Mutex
	events   []overview.Event
	members  map[string]overview.Node
	gone     []overview.Node
	whole    []string // the owner of each partition when no node was away
	policies string
}

func (j *Journal) add(at time.Time, text string) {
	j.events = append(j.events[max(0, len(j.events)-maxEvents+1):], overview.Event{Time: at.UTC(), Text: text})
}

// Policies notes which policies apply.
func (j *Journal) Policies(now time.Time, which string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if which != j.policies {
		j.policies = which
		j.add(now, "Policies in force: "+which+".")
	}
}

// Members notes the members and the owner of each partition. It says whether no member is away.
func (j *Journal) Members(now time.Time, nodes []overview.Node, owners []string) (whole bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	before := j.members
	j.members, whole = make(map[string]overview.Node), true
	j.gone = slices.DeleteFunc(j.gone, func(n overview.Node) bool { return now.Sub(n.Heard) > goneFor })
	for _, n := range nodes {
		if !n.Listed {
			continue
		}
		j.members[n.Name], whole = n, whole && !n.IsAway()
		switch was, known := before[n.Name]; {
		case !known && len(before) > 0:
			j.add(now, n.Name+" joined.")
			j.replaceGone(n.Name)
		case n.State == overview.Lost && was.State != overview.Lost:
			j.add(now, n.Name+" was lost.")
		case n.IsAway() && !was.IsAway():
			j.add(now, n.Name+" fell silent.")
		case was.IsAway() && !n.IsAway():
			j.add(now, n.Name+" is back.")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, stays := j.members[name]; stays {
			continue
		}
		if was := before[name]; was.IsAway() {
			j.add(now, name+" was dropped from the members.")
			j.gone = append(j.gone, overview.Node{Name: name, State: overview.Gone, Heard: was.Heard, Error: "it was lost, and is no member any more"})
		} else {
			j.add(now, name+" left.")
		}
	}
	if whole && len(j.gone) == 0 || j.whole == nil {
		j.whole = owners
	}
	return whole
}

// replaceGone forgets the node that is gone and has a name, or else the one that went first.
func (j *Journal) replaceGone(name string) {
	if at := max(0, slices.IndexFunc(j.gone, func(n overview.Node) bool { return n.Name == name })); at < len(j.gone) {
		j.gone = slices.Delete(j.gone, at, at+1)
	}
}

// Describe fills in what an overview says of nodes and partitions, and the events of the journal.
func (j *Journal) Describe(o *overview.Overview, nodes []overview.Node, owners []string) {
	j.Members(o.Time, nodes, owners)
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, gone := range j.gone { // gossip may still know it
		nodes = append(slices.DeleteFunc(nodes, func(n overview.Node) bool { return n.Name == gone.Name }), gone)
	}
	moves, owned := make(map[[2]string]int), make(map[string]int)
	for part, owner := range owners {
		moves[[2]string{j.whole[part], owner}]++
		owned[owner]++
	}
	for m, partitions := range moves {
		o.Moves = append(o.Moves, overview.Move{From: m[0], To: m[1], Partitions: partitions})
	}
	slices.SortFunc(o.Moves, func(a, b overview.Move) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	o.Nodes, o.Partitions, o.Unowned, o.Events = nodes, len(owners), len(owners), slices.Clone(j.events)
	for i := range nodes {
		if n := &nodes[i]; !n.IsAway() {
			n.Partitions = owned[n.Name]
			o.Unowned -= n.Partitions
		}
	}
}
