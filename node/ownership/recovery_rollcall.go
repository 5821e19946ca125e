package ownership

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// A Listing is one answer of a directory of the running instances, such as the DNS name of a headless
// Service.
type Listing struct {
	IDs     []string // of the nodes at the listed addresses, which may include this one
	Unknown int      // the listed addresses at which no node is known
	// Unfiltered is set if the directory is known to list instances whether or not they are healthy.
	// Otherwise nothing is concluded from the absence of a node.
	Unfiltered bool
}

const (
	// delistDelay is how long all listings must omit a node, because the caches of two name servers
	// can disagree.
	delistDelay = time.Second
	// listingTTL is how long the latest listing is used.
	listingTTL = 3 * time.Second
)

// directory is the latest listing, and what the earlier ones said about the members.
type directory struct {
	Listing
	at      bucket.Instant
	entries map[string]directoryEntry // by ID
}

type directoryEntry struct {
	wasListed   bool
	ranUnlisted bool // it sent a heartbeat while it was absent
	absent      bool
	since       bucket.Instant // the first of the listings that it is absent from
}

// Listed records a listing, and retains it. Without listings, a machine never calls the roll.
func (m *Machine) Listed(now bucket.Instant, l Listing) {
	entries := make(map[string]directoryEntry)
	listsSelf := slices.Contains(l.IDs, m.self.ID)
	for _, id := range slices.Concat(m.list.members, m.Apart()) {
		e := m.directory.entries[id]
		if !e.absent {
			e.since = now
		}
		e.ranUnlisted = e.ranUnlisted || m.heard[id].lastSeen > e.since
		// A node whose address was never known may be at any unknown address.
		e.absent = listsSelf && (e.wasListed || l.Unknown == 0)
		entries[id] = e
	}
	for _, id := range l.IDs {
		entries[id] = directoryEntry{wasListed: true}
	}
	m.directory = directory{l, now, entries}
	machineSeat{m}.Reopen(now, nil)
}

// absentFor reports whether the listings of at least d have omitted a node.
func (dir *directory) absentFor(id string, d time.Duration) bool {
	e := dir.entries[id]
	return e.absent && dir.at-e.since >= bucket.Instant(d)
}

// trustsDirectory reports whether the latest listing is recent, unfiltered, and has this node.
func (m *Machine) trustsDirectory(now bucket.Instant) bool {
	d := &m.directory
	return d.Unfiltered && now-d.at <= bucket.Instant(listingTTL) && slices.Contains(d.IDs, m.self.ID)
}

// isDelisted reports whether the directory shows that a member has ended. A member that was never listed
// may only be newer than the listing, unless it is older than this node, which is listed.
func (m *Machine) isDelisted(now bucket.Instant, id string) bool {
	e := m.directory.entries[id]
	predecessor := !e.ranUnlisted && m.list.Newest(id) < m.cfg.Self.Incarnation
	return m.trustsDirectory(now) && m.directory.absentFor(id, delistDelay) && (e.wasListed || predecessor)
}

// mayReopen reports whether this lineage is a minority whose missing members have been unlisted for
// Config.Heal. guests are the listed nodes outside the list, which might belong to another lineage.
func (m *Machine) mayReopen(now bucket.Instant) (guests []string, ok bool) {
	if m.cfg.Heal <= 0 || m.list.isMajority() || !m.hasAuthority(now) || !m.trustsDirectory(now) || !m.listsMembers(now) {
		return nil, false
	}
	e := m.list.electorate()
	for _, id := range e.list.members {
		accounted := m.list.Has(id) || slices.Contains(e.reported, id) || slices.Contains(m.directory.IDs, id)
		if !accounted && !m.directory.absentFor(id, m.cfg.Heal) {
			return nil, false
		}
	}
	return slices.DeleteFunc(slices.Clone(m.directory.IDs), m.list.Has), true
}

func (m machineSeat) ToReopen(now bucket.Instant) []string {
	if guests, ok := m.mayReopen(now); ok && m.list.members[0] == m.self.ID { // one member asks for all
		return guests
	}
	return nil
}

func (m machineSeat) Reopen(now bucket.Instant, lineages map[string]uint64) {
	guests, ok := m.mayReopen(now)
	for _, id := range guests {
		line, answered := lineages[id]
		ok = ok && answered && line == m.Line()
	}
	if ok {
		e := m.list.electorate()
		e.resolved = true
		m.setElectorate(e)
		m.broadcast(&ListIs{m.list})
	}
}

// listsMembers reports whether the latest listing has all members and no unknown address, and this node
// hears all members.
func (m *Machine) listsMembers(now bucket.Instant) bool {
	listed := 0
	for _, id := range m.directory.IDs {
		if m.list.Has(id) && (id == m.self.ID || m.hears(now, id)) {
			listed++
		}
	}
	return m.directory.Unknown == 0 && listed == len(m.list.members)
}

// MatchesListing reports whether the latest listing has exactly the members, apart from guests, and this
// node hears them all.
func (m *Machine) MatchesListing(now bucket.Instant) bool {
	return len(m.directory.IDs) <= len(m.list.members)+m.seat.Unconnected && m.listsMembers(now)
}
