package ring

import "fmt"

// Successors returns the failover successor of every partition in the ring that Place returned
// last, as an index into that ring's Members. A partition's successor is its owner in the ring
// without its current owner. The result is nil if the ring has only one member.
//
// The next owner of a partition depends on all loads, so Successors removes each member from the
// circle in turn, which costs two placements per member. The caller owns the slice. The error wraps
// ErrNoMembers before the first Place, and ErrPlacement as in Place.
func (b *Builder) Successors() ([]int, error) {
	switch len(b.placed) {
	case 0:
		return nil, fmt.Errorf("%w: call Place first", ErrNoMembers)
	case 1:
		return nil, nil
	}
	successors := make([]int, b.params.Partitions)
	err := b.recoverPanic(len(b.placed), func() {
		b.updateCircle(b.placed) // rebuilds the circle if a failure has discarded it
		owners := b.owners(b.placed)
		for i, m := range b.placed {
			b.circle.Remove(point(m.ID).String())
			for partition, next := range b.owners(b.placed) {
				if int(owners[partition]) == i {
					successors[partition] = int(next)
				}
			}
			b.circle.Add(point(m.ID))
		}
	})
	if err != nil {
		return nil, err
	}
	return successors, nil
}
