package merge

import (
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/node/ownership"
)

// The usage of a side that yields must reach the other side in exactly one way: as corrections if it has taken the
// partition over, and otherwise as remains. Terms cannot tell which, because they restart with all nodes of a side.

// departure returns the first takeover or founding of a line without a quorum, or nil. A side that restarts
// continues in a new line, but keeps its departure.
func (h history) departure(line uint64) *fork {
	i := firstOfLine(h.forks, line, func(f *fork) bool {
		// Unless it is provisional, the other side reads a founder's usage from its disk.
		return f.Minority && (!f.Founding || h.provisional != 0)
	})
	if i < 0 {
		return nil
	}
	// Without Resumed, the earlier forks may be from a former network partition, whose usage was sent.
	for i > 0 && h.provisional != 0 && h.forks[i].Resumed && h.forks[i-1].isRestoredMinority() {
		i = firstOfLine(h.forks[:i], h.forks[i-1].Line, (*fork).isRestoredMinority)
	}
	return h.forks[i]
}

// firstOfLine returns the index of the first fork of a line that matches, or -1.
func firstOfLine(forks []*fork, line uint64, matches func(*fork) bool) int {
	first := -1
	for i, f := range slices.Backward(forks) {
		// The same members resume in the same line each time. The usage of a former time would be sent again.
		if f.Line != line && first >= 0 && forks[first].Resumed {
			break
		}
		if f.Line == line && matches(f) {
			first = i
		}
	}
	return first
}

// isRestoredMinority reports whether f was read from the disk of a side that still waited for the other.
func (f *fork) isRestoredMinority() bool { return (f.Minority || f.Kept) && f.Restored && !f.Settled }

// descent returns the record that a state descends from the side of f. The ledger keeps it after f is dropped.
func (f *fork) descent() ownership.Settlement {
	return ownership.Settlement{Debtor: fmt.Sprint("descends from line ", f.Line), Seq: 1}
}

// descents returns the records that make a partition ignore corrections whose usage it already has.
func descents(forks ...*fork) (records []ownership.Settlement) {
	for _, f := range forks {
		if f.Minority || f.Kept {
			records = append(records, f.descent())
		}
	}
	return records
}

// wantsFromOtherSide reports whether a query takes remains of another line.
func (q *query) wantsFromOtherSide(r *remains) bool {
	h, _ := r.ledger.Log.history() // the asker reports the damage
	// Corrections would add the same usage, unless the asker descends from that side.
	if h.departure(r.Line) != nil && q.Known.Claim != r.Claim {
		return false
	}
	// The asker has begun from disks, perhaps with new terms, while this side has kept its owner.
	if q.Known.Claim.Owner == "" && r.Seq == finalSeq && h.provisional != 0 {
		return true
	}
	// Handoffs within that side have raised the term.
	if anchor := h.anchor(); anchor != nil && anchor.Kept && anchor.Line == r.Line && anchor.Claim.Term < q.Claim.Term {
		return true
	}
	return r.Claim.Term < q.Claim.Term
}

// hasLeft reports whether the base is from disks, and descends from a takeover since the side of h has lost its quorum.
func (f *fork) hasLeft(h history) bool {
	anchor := h.anchor()
	return f.FromDisk && anchor != nil && h.latest.Before(f.Floor) && f.Floor.After(anchor.Known.AsOf.Add(-diskLag))
}
