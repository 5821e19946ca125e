package merge

import (
	"fmt"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/node/ownership"
)

// The usage of a side that yields must reach the other side in exactly one way: as remains until its departure, and
// as corrections from then on. Terms cannot tell which, because they restart with all nodes of a side.

// departure returns the fork from which a line has continued without a quorum, or nil. A side that restarts or
// shrinks continues in a new line, but keeps its departure.
func (h history) departure(line uint64) *fork {
	if n := len(h.forks); n > 0 && h.provisional != 0 && h.forks[n-1].isApart() {
		line = h.forks[n-1].Line
	}
	i := firstOfLine(h.forks, line, func(f *fork) bool {
		if f.Kept {
			return h.provisional != 0 && f.isApart()
		}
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
		// The same members always resume in the same line. Stop, or an earlier network partition would count twice.
		if f.Line != line && first >= 0 && forks[first].Resumed {
			break
		}
		if f.Line == line && matches(f) {
			first = i
		}
	}
	return first
}

// isApart reports whether f is from a side without a quorum that still waits for the other.
func (f *fork) isApart() bool { return (f.Minority || f.Kept) && !f.Settled }

// isRestoredMinority reports whether f was read from the disk of a side that still waited for the other.
func (f *fork) isRestoredMinority() bool { return f.isApart() && f.Restored }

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

// passesOn reports whether a line that yields would also deliver the usage of a side from which it descends.
func (h history) passesOn(descent ownership.Settlement, line uint64) bool {
	f := h.departure(line)
	return f == nil || h.provisional == 0 || slices.Contains(descents(h.since(f).forks...), descent)
}

// wantsFromOtherSide reports whether a query takes remains of another line.
func (q *query) wantsFromOtherSide(r *remains) bool {
	h, _ := r.ledger.Log.history() // the asker reports the damage
	// Corrections would add the same usage, unless the asker descends from that side.
	if f := h.departure(r.Line); f != nil && !f.Kept && q.Known.Claim != r.Claim {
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

// untilDeparture returns s without the usage that its side sends as corrections. applied are the asker's bills.
func (s state) untilDeparture(asker *fork, applied Bills) state {
	f := s.departure(0)
	if f == nil || !f.Kept || f.Line == asker.Line {
		return s
	}
	// The asker descends from that side, so it ignores the corrections.
	if d := f.descent(); applied.has(d.Debtor, d.Seq) {
		return s
	}
	// The corrections have expired.
	if f.hasExpired(time.Now()) {
		return s
	}
	i := slices.Index(s.forks, f)
	s.bills = s.bills.without(descents(s.forks[i:]...))
	s.batches = f.included()
	s.forks = s.forks[:i+1]
	f.notes = nil
	f.Kept = false // or the asker would ignore the corrections after a restart
	return s
}

// hasLeft reports whether the base is from disks, and descends from a takeover since the side of h has lost its quorum.
func (f *fork) hasLeft(h history) bool {
	anchor := h.anchor()
	return f.FromDisk && anchor != nil && h.latest.Before(f.Floor) && f.Floor.After(anchor.Known.AsOf.Add(-diskLag))
}
