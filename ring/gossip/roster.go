package gossip

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/drossel-dev/drossel/ring"
)

// roster is the list of members that are alive: this node, and the newest boot of every other id. Its methods take a
// short lock and never block, so that memberlist's callbacks may call them.
type roster struct {
	changes chan struct{} // one slot: filled by every change, emptied by whoever looks

	mu     sync.Mutex
	self   ring.Member
	others map[string]ring.Member    // by id; an entry of our own id is another process that uses it
	addrs  map[string]netip.AddrPort // where the others gossip, by id
	seen   map[string]listener       // by peer address; those who are gone stay
}

// listener is the newest process that was seen at a peer address. If an older one is heard of later, on purpose or not, it
// does not count: nobody can have others believe that a node takes no TLS any more.
type listener struct {
	boot     uint64
	encrypts bool
}

func newRoster(self ring.Member) *roster {
	return &roster{
		changes: make(chan struct{}, 1), self: self,
		others: make(map[string]ring.Member), addrs: make(map[string]netip.AddrPort), seen: make(map[string]listener),
	}
}

// list returns the members sorted by id, as a copy. This node is always among them, unless a newer process has its id.
func (r *roster) list() []ring.Member {
	r.mu.Lock()
	defer r.mu.Unlock()
	byID := maps.Clone(r.others)
	if other, taken := byID[r.self.ID]; !taken || other.Boot <= r.self.Boot {
		byID[r.self.ID] = r.self
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b ring.Member) int { return strings.Compare(a.ID, b.ID) })
}

// here returns this node as it is now.
func (r *roster) here() ring.Member {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.self
}

func (r *roster) setState(state ring.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.self.State != state {
		r.self.State = state
		r.signalLocked()
	}
}

// put notes that a process is alive. One that is older than the known process of its id is ignored: it is on its way
// out and only not yet found dead. It reports whether the process has this node's id and is newer than this one.
func (r *roster) put(m ring.Member) (usurper bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.ID == r.self.ID {
		if m.Boot <= r.self.Boot { // this process itself, or one before it
			return false
		}
		usurper = true
	}
	if known, ok := r.others[m.ID]; ok && (known.Boot > m.Boot || known == m) {
		return false
	}
	r.others[m.ID] = m
	r.signalLocked()
	return usurper
}

// locate notes where a process gossips, if put has taken it in.
func (r *roster) locate(m ring.Member, addr netip.AddrPort) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.others[m.ID] == m {
		r.addrs[m.ID] = addr
	}
}

// known returns the other members with their addresses, in no order.
func (r *roster) known() (all []located) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, addr := range r.addrs {
		all = append(all, located{ID: id, Gossip: addr, Peer: r.others[id].Peer})
	}
	return all
}

// note notes whether a process takes TLS.
func (r *roster) note(m ring.Member, encrypts bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Boot >= r.seen[m.Peer].boot {
		r.seen[m.Peer] = listener{m.Boot, encrypts}
	}
}

func (r *roster) plain(peer string) (boot uint64, plain bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l, known := r.seen[peer]
	return l.boot, known && !l.encrypts
}

// drop notes that a process is gone.
func (r *roster) drop(m ring.Member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known, ok := r.others[m.ID]; ok && known.Boot == m.Boot {
		delete(r.others, m.ID)
		delete(r.addrs, m.ID)
		r.signalLocked()
	}
}

func (r *roster) signalLocked() {
	select {
	case r.changes <- struct{}{}:
	default: // the last signal still waits to be seen, and this change with it
	}
}
