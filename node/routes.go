package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/peers"
	"github.com/drossel-dev/drossel/node/ownership"
	"github.com/drossel-dev/drossel/ring"
)

// view is the routing table of a node: who decides for each partition, and the connection to that node. It is immutable; every check reads
// it through one atomic pointer. A change of the members or of ownership replaces it.
type view struct {
	epoch uint64        // names the list of members that it was made from
	names []string      // the nodes that it knows, by index
	self  int           // the index of this node, or outside
	links []*peers.Peer // by index; nil for this node, and for nodes without a connection
	route []route       // by partition; nil while nobody decides anything

	members []string // the nodes that share a limit while its owner can't be asked
	rank    int      // the index of this node among them, or outside

	// ring is nil where partitions move: then the ownership machine places them.
	ring *ring.Ring
	// successors returns where each partition would go if its owner were lost. It is computed by the first call.
	successors func() []int
}

// route says who decides for a partition.
type route struct {
	owner int16 // an index, or nobody
	// given says that this node is handing the partition over to the owner. Checks wait there.
	given bool
}

// An owner is an index into names, or one of these.
const (
	outside = -1 // this node is not among the names, so no owner has this index
	nobody  = -2
)

func (v *view) owner(partition int) int {
	if v.route == nil {
		return nobody
	}
	return int(v.route[partition].owner)
}

// link returns the connection to an owner, or nil if there is none.
func (v *view) link(owner int) *peers.Peer {
	if owner < 0 {
		return nil
	}
	return v.links[owner]
}

// ownedPartitions counts the partitions that this node decides for.
func (v *view) ownedPartitions() (owned int) {
	for part := range v.route {
		if v.owner(part) == v.self {
			owned++
		}
	}
	return owned
}

func epochText(e uint64) string { return fmt.Sprintf("%016x", e) }

// followMembers updates the routes whenever the members change, until ctx ends.
func (n *Node) followMembers(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.membership.Changes():
		case <-n.listChanged:
		}
		if n.governs {
			n.connectMembers()
		} else {
			n.updateFixedRoutes()
		}
	}
}

// connectMembers opens connections to all members that gossip knows, and tells the ownership machine of them. A member on the list keeps its
// connection even if gossip has lost it: the connection is tried again and again, so that a cut heals as soon as it can.
func (n *Node) connectMembers() {
	var known []ring.Member
	var incarnations []ownership.Member
	for _, m := range n.membership.Members() {
		if m.ID != n.name {
			known = append(known, m)
			incarnations = append(incarnations, ownership.Member{ID: m.ID, Incarnation: m.Boot})
		}
	}
	n.parts.Step(func(now bucket.Instant, m *ownership.Machine) { m.Peers(now, incarnations) })
	var list ownership.List
	n.parts.Read(func(_ bucket.Instant, m *ownership.Machine) { list = m.List() })

	_, useless, ok := n.peers.Update(known, list.Has)
	if !ok {
		return
	}
	n.parts.Step(n.updateRoutes)
	n.peers.Retire(useless)
}

// updateRoutes replaces the routes by what the ownership machine knows. The partition engine is locked.
func (n *Node) updateRoutes(now bucket.Instant, m *ownership.Machine) {
	list := m.List()
	v := n.routesOf(now, m, list)
	old := n.view.Swap(v)
	for _, p := range ceasedToDecide(old, v) {
		if !m.Hears(now, p.Member.ID) { // its checks are better sent to another node
			p.GiveUp()
		}
	}
	n.routesChanged.broadcast()
	if old.epoch != v.epoch {
		n.log.Info("members changed", "epoch", epochText(v.epoch), "members", v.members, "owned", v.ownedPartitions())
		select {
		case n.listChanged <- struct{}{}: // connections to nodes that are no members any more are closed
		default:
		}
	}
}

// routesOf makes the routes of an ownership machine.
func (n *Node) routesOf(now bucket.Instant, m *ownership.Machine, list ownership.List) *view {
	byID := n.peers.ByID()
	names := append(slices.Collect(maps.Keys(byID)), n.name)
	for _, id := range list.Members() {
		if byID[id] == nil && id != n.name {
			names = append(names, id)
		}
	}
	slices.Sort(names)
	v := &view{epoch: list.Digest(), names: names, links: make([]*peers.Peer, len(names)), members: list.Members()}
	index := make(map[string]int, len(names))
	for i, id := range names {
		index[id], v.links[i] = i, byID[id]
	}
	v.self = index[n.name]
	v.rank = slices.Index(v.members, n.name)
	v.route = make([]route, n.cfg.Ring.Partitions)
	for part := range v.route {
		r := &v.route[part]
		r.owner = nobody
		if _, id := m.Decider(now, part); id != "" {
			if i, ok := index[id]; ok {
				r.owner = int16(i)
			}
		}
		r.given = m.Frozen(part)
	}
	return v
}

// ceasedToDecide returns the peers that decided for some partition by the old routes and decide for none by the new ones.
func ceasedToDecide(old, v *view) (ceased []*peers.Peer) {
	for part := range old.route {
		if p := old.link(old.owner(part)); p != nil && p != v.link(v.owner(part)) && !slices.Contains(ceased, p) {
			ceased = append(ceased, p)
		}
	}
	for part := range v.route {
		if i := slices.Index(ceased, v.link(v.owner(part))); i >= 0 {
			ceased = slices.Delete(ceased, i, i+1)
		}
	}
	return ceased
}

// signal wakes everybody who waits for it. The zero value is ready for use.
type signal struct {
	mu   sync.Mutex
	next chan struct{} // nil if nobody waits
}

// wait returns a channel that is closed by the next broadcast.
func (t *signal) wait() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next == nil {
		t.next = make(chan struct{})
	}
	return t.next
}

func (t *signal) broadcast() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next != nil {
		close(t.next)
		t.next = nil
	}
}
