package gossip

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/drossel-dev/drossel/ring"
)

// A roster tracks the live members: this node, and the newest boot of every other ID. Its methods
// only take a short lock, so memberlist's callbacks may call them.
type roster struct {
	changes chan struct{} // capacity 1; signals that the members have changed

	mu     sync.Mutex
	self   ring.Member
	others map[string]ring.Member    // by ID; an entry with this node's ID is another process
	addrs  map[string]netip.AddrPort // the gossip addresses of others, by ID
}

func newRoster(self ring.Member) *roster {
	return &roster{
		changes: make(chan struct{}, 1), self: self,
		others: make(map[string]ring.Member), addrs: make(map[string]netip.AddrPort),
	}
}

// list returns the members in a new slice, sorted by ID. It includes this node, unless a newer
// process has its ID.
func (r *roster) list() []ring.Member {
	r.mu.Lock()
	defer r.mu.Unlock()
	byID := maps.Clone(r.others)
	if other, taken := byID[r.self.ID]; !taken || other.Boot <= r.self.Boot {
		byID[r.self.ID] = r.self
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b ring.Member) int { return strings.Compare(a.ID, b.ID) })
}

// countOthers returns how many other processes are members.
func (r *roster) countOthers() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.others)
}

// local returns this node's current record.
func (r *roster) local() ring.Member {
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

func (r *roster) setZone(zone string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.self.Zone = zone
	r.signalLocked()
}

// put records a live process. It ignores one that is older than the known process with its ID,
// because that process has ended and is only not declared dead yet. It reports whether the process
// is new, has this node's ID, and is newer than this process.
func (r *roster) put(m ring.Member) (supersedes bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.ID == r.self.ID {
		if m.Boot <= r.self.Boot { // this process, or a predecessor
			return false
		}
		supersedes = true
	}
	if known, ok := r.others[m.ID]; ok && (known.Boot > m.Boot || known == m) {
		return false
	}
	r.others[m.ID] = m
	r.signalLocked()
	return supersedes
}

// setAddr records the gossip address of a process, if put has accepted the process.
func (r *roster) setAddr(m ring.Member, addr netip.AddrPort) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.others[m.ID] == m {
		r.addrs[m.ID] = addr
	}
}

// locations returns the addresses of the other members, in no particular order.
func (r *roster) locations() (all []memberAddrs) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, addr := range r.addrs {
		all = append(all, memberAddrs{ID: id, Gossip: addr, Peer: r.others[id].Peer})
	}
	return all
}

// A process is another member, as memberlist addresses it.
type process struct {
	name string
	addr netip.AddrPort
}

// processes returns the other members, in no particular order.
func (r *roster) processes() (all []process) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, addr := range r.addrs {
		all = append(all, process{processName(r.others[id]), addr})
	}
	return all
}

// drop removes a process that is gone.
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
	default: // an unread signal covers this change too
	}
}
