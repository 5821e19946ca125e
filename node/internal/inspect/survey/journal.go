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
	// goneTTL is how long a lost and removed node is still shown, unless another node joins in its
	// place.
	goneTTL = overview.Steps * overview.Step
)

// A Journal records the changes of members and policies that one node has seen. The zero value is
// ready for use. It is safe for concurrent use.
type Journal struct {
	mu            sync.Mutex
	events        []overview.Event
	members       map[string]overview.Node
	gone          []overview.Node
	healthyOwners []string // the owner of each partition when the cluster was last healthy
	policies      string
}

func (j *Journal) add(at time.Time, text string) {
	j.events = append(j.events[max(0, len(j.events)-maxEvents+1):], overview.Event{Time: at.UTC(), Text: text})
}

// Policies records a description of the policies in force, if it has changed.
func (j *Journal) Policies(now time.Time, description string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if description != j.policies {
		j.policies = description
		j.add(now, "Policies in force: "+description+".")
	}
}

// Members records the members and the owner of each partition, and reports whether all members are
// reachable.
func (j *Journal) Members(now time.Time, nodes []overview.Node, owners []string) (healthy bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	before := j.members
	j.members, healthy = make(map[string]overview.Node), true
	j.gone = slices.DeleteFunc(j.gone, func(n overview.Node) bool { return now.Sub(n.Heard) > goneTTL })
	for _, n := range nodes {
		if !n.Listed {
			continue
		}
		j.members[n.Name], healthy = n, healthy && !n.IsAway()
		switch prev, known := before[n.Name]; {
		case !known && len(before) > 0:
			j.add(now, n.Name+" joined.")
			j.replaceGone(n.Name)
		case n.State == overview.Lost && prev.State != overview.Lost:
			j.add(now, n.Name+" was lost.")
		case n.IsAway() && !prev.IsAway():
			j.add(now, n.Name+" fell silent.")
		case prev.IsAway() && !n.IsAway():
			j.add(now, n.Name+" is back.")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, stays := j.members[name]; stays {
			continue
		}
		if prev := before[name]; prev.IsAway() {
			j.add(now, name+" was dropped from the members.")
			j.gone = append(j.gone, overview.Node{
				Name: name, State: overview.Gone, Heard: prev.Heard, Error: "it was lost, and is no longer a member",
			})
		} else {
			j.add(now, name+" left.")
		}
	}
	if healthy && len(j.gone) == 0 || j.healthyOwners == nil {
		j.healthyOwners = owners
	}
	return healthy
}

// replaceGone forgets the removed node with the given name, or else the node that was removed
// first.
func (j *Journal) replaceGone(name string) {
	if at := max(0, slices.IndexFunc(j.gone, func(n overview.Node) bool { return n.Name == name })); at < len(j.gone) {
		j.gone = slices.Delete(j.gone, at, at+1)
	}
}

// ForgetGone forgets the removed nodes. Where guests take their seats, nobody has to start them again.
func (j *Journal) ForgetGone() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.gone = nil
}

// Describe fills in the nodes, partitions and events of an overview.
func (j *Journal) Describe(o *overview.Overview, nodes []overview.Node, owners []string) {
	j.Members(o.Time, nodes, owners)
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, gone := range j.gone { // replace any entry that gossip still has
		nodes = append(slices.DeleteFunc(nodes, func(n overview.Node) bool { return n.Name == gone.Name }), gone)
	}
	moves, owned := make(map[[2]string]int), make(map[string]int)
	for part, owner := range owners {
		moves[[2]string{j.healthyOwners[part], owner}]++
		owned[owner]++
	}
	for m, partitions := range moves {
		o.Moves = append(o.Moves, overview.Move{From: m[0], To: m[1], Partitions: partitions})
	}
	slices.SortFunc(o.Moves, func(a, b overview.Move) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	})
	o.Nodes = nodes
	o.Partitions = len(owners)
	o.Unowned = len(owners)
	o.Events = slices.Clone(j.events)
	for i := range nodes {
		if n := &nodes[i]; !n.IsAway() {
			n.Partitions = owned[n.Name]
			o.Unowned -= n.Partitions
		}
	}
}
