package ring

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/buraksezer/consistent"
	"github.com/cespare/xxhash/v2"
)

var (
	// ErrNoMembers is wrapped when there is no member to place partitions on.
	ErrNoMembers = errors.New("no members to place partitions on")
	// ErrMembers is wrapped when the member list is invalid: it has an empty or duplicate ID, or
	// too many members.
	ErrMembers = errors.New("members cannot be placed")
	// ErrPlacement is wrapped when the placement itself fails. Existing rings stay valid, and the
	// next call starts from scratch.
	ErrPlacement = errors.New("placement failed")
)

// A Builder computes Rings. It keeps the hash circle of the last member list and applies only the
// differences, because building a large circle from scratch sorts it once per member. The result
// does not depend on earlier lists. It also caches a few circles of very different lists, so that a
// caller can alternate between all members and those outside a zone.
//
// A Builder is not safe for concurrent use, but its Rings are.
type Builder struct {
	params Params
	hasher consistent.Hasher
	circle *consistent.Consistent // nil before the first placement and after a failure
	placed []Member               // the last list placed, sorted by ID
	spares []spare                // oldest first
}

// A spare is the cached circle of an earlier list.
type spare struct {
	circle *consistent.Consistent
	placed []Member
}

// maxSpares is enough for all members, and for those outside each of three zones.
const maxSpares = 3

// NewBuilder returns a Builder. The error wraps ErrParams.
func NewBuilder(p Params) (*Builder, error) {
	if err := p.Validate(); err != nil {
		return nil, err
	}
	return &Builder{params: p.withDefaults(), hasher: hasher{}}, nil
}

// Place returns the ring of the given members, omitting those that are Leaving. The order of
// members does not matter, and the slice is not modified. The error wraps ErrNoMembers, ErrMembers
// or ErrPlacement.
func (b *Builder) Place(members []Member) (*Ring, error) {
	placed, err := b.sorted(members)
	if err != nil {
		return nil, err
	}
	ring := &Ring{epoch: epochOf(b.params, placed), members: placed}
	err = b.recoverPanic(len(placed), func() {
		b.updateCircle(placed)
		ring.owners = b.owners(placed)
	})
	if err != nil {
		return nil, err
	}
	b.placed = placed
	return ring, nil
}

// sorted validates members, and returns those to be placed in a new slice, sorted by ID.
func (b *Builder) sorted(members []Member) ([]Member, error) {
	list := slices.SortedFunc(slices.Values(members), byID)
	for i, m := range list {
		if m.ID == "" {
			return nil, fmt.Errorf("%w: the member at %q has an empty id; give every node a unique id",
				ErrMembers, m.Peer)
		}
		if i > 0 && m.ID == list[i-1].ID {
			return nil, fmt.Errorf("%w: id %q appears twice, at %q and %q; keep only the newer boot",
				ErrMembers, m.ID, list[i-1].Peer, m.Peer)
		}
	}
	list = slices.DeleteFunc(list, func(m Member) bool { return m.State == Leaving })
	switch {
	case len(list) == 0:
		return nil, fmt.Errorf("%w: none of %d members is staying; a single node must include itself",
			ErrNoMembers, len(members))
	case len(list) > b.params.Partitions:
		return nil, fmt.Errorf("%w: %d members, but only %d partitions; a cluster that large needs more partitions",
			ErrMembers, len(list), b.params.Partitions)
	}
	return list, nil
}

// updateCircle makes b.circle match the given members, starting from the most similar cached
// circle.
func (b *Builder) updateCircle(to []Member) {
	if b.circle != nil {
		b.spares = append(b.spares, spare{b.circle, b.placed})
	}
	// Each Add or Remove redistributes all partitions, whereas a new circle distributes them once.
	// So a new circle is cheaper if there are many changes.
	best, fewest := -1, len(to)/4
	for i, s := range b.spares {
		if changes := len(missing(s.placed, to)) + len(missing(to, s.placed)); changes <= fewest {
			best, fewest = i, changes
		}
	}
	if best < 0 {
		b.spares = slices.Delete(b.spares, 0, max(0, len(b.spares)-maxSpares))
		b.circle = b.newCircle(to)
		return
	}
	from := b.spares[best]
	b.circle, b.spares = from.circle, slices.Delete(b.spares, best, best+1)
	for _, id := range missing(from.placed, to) {
		b.circle.Remove(point(id).String())
	}
	for _, id := range missing(to, from.placed) {
		b.circle.Add(point(id))
	}
}

// missing returns the IDs of the members that are not in sorted.
func missing(members, sorted []Member) (ids []string) {
	for _, m := range members {
		if _, found := find(sorted, m.ID); !found {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (b *Builder) newCircle(members []Member) *consistent.Consistent {
	points := make([]consistent.Member, len(members))
	for i, m := range members {
		points[i] = point(m.ID)
	}
	return consistent.New(points, consistent.Config{
		Hasher:            b.hasher,
		PartitionCount:    b.params.Partitions,
		ReplicationFactor: b.params.Replication,
		Load:              b.params.Load,
	})
}

// owners returns the owner of every partition on the circle, as an index into members.
func (b *Builder) owners(members []Member) []uint16 {
	index := make(map[string]uint16, len(members))
	for i, m := range members {
		index[m.ID] = uint16(i)
	}
	owners := make([]uint16, b.params.Partitions)
	for partition := range owners {
		owners[partition] = index[string(b.circle.GetPartitionOwner(partition).(point))]
	}
	return owners
}

// recoverPanic calls change, and turns a panic of the placement library into an error. The library
// panics when no member has room for a partition, and is inconsistent afterwards, so the circles
// are discarded.
func (b *Builder) recoverPanic(members int, change func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			b.circle, b.spares = nil, nil
			err = fmt.Errorf("%w for %d members with %s: %v; keep the ring in use and place again; if that fails, "+
				"raise the load or the number of partitions on every node", ErrPlacement, members, b.params, cause)
		}
	}()
	change()
	return nil
}

func byID(a, b Member) int { return strings.Compare(a.ID, b.ID) }

// find searches for id in a list that is sorted by ID.
func find(sorted []Member, id string) (int, bool) {
	return slices.BinarySearchFunc(sorted, Member{ID: id}, byID)
}

// point is a member's ID in the form that the placement library needs.
type point string

// String appends a non-digit to the ID. The library appends a number for each virtual node, so the
// IDs pod-1 and pod-11 could otherwise collide.
func (p point) String() string { return string(p) + "#" }

type hasher struct{}

func (hasher) Sum64(b []byte) uint64 { return xxhash.Sum64(b) }
