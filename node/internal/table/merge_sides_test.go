package table

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestReconcile: a reservation counts once, whichever of its steps each side has seen.
func TestReconcile(t *testing.T) {
	machine.Sweep(t)
	const (
		count   = 2*operationsPerPiece + 1
		earlier = 1000 * count // so that a double refund shows
	)
	type step struct {
		booking.Request
		cost int64
	}
	hold := step{booking.Request{Verb: booking.Ask, State: booking.Held}, 100}
	begin := step{booking.Request{Verb: booking.Ask, State: booking.Begun}, 100}
	extend := step{begin.Request, 130}
	settle := step{booking.Request{Verb: booking.Settle}, 4}
	for name, c := range map[string]struct {
		both, yielding, staying, later []step
		isReset                        bool
		want                           int64
	}{
		"settled for the other side":   {staying: []step{begin}, yielding: []step{settle}, want: 4},
		"settled by the other side":    {staying: []step{settle}, yielding: []step{begin}, want: 4},
		"never settled":                {yielding: []step{begin}, want: 100},
		"never begun":                  {yielding: []step{hold}, want: 0},
		"begun for the other side":     {staying: []step{hold}, yielding: []step{begin}, want: 100},
		"settled later":                {yielding: []step{begin}, later: []step{settle}, want: 4},
		"settled again later":          {yielding: []step{begin, settle}, later: []step{settle}, want: 4},
		"settled on both sides":        {staying: []step{settle}, yielding: []step{begin, settle}, want: 4},
		"older, held":                  {both: []step{hold}, yielding: []step{settle}, want: 4},
		"older, extended":              {both: []step{begin}, yielding: []step{extend}, want: 130},
		"older, extended and settled":  {both: []step{begin}, staying: []step{extend}, yielding: []step{settle}, want: 4},
		"older, settled on both sides": {both: []step{begin}, staying: []step{settle}, yielding: []step{settle}, want: 4},
		"older, settled again later":   {both: []step{begin}, yielding: []step{settle}, later: []step{settle}, want: 4},
		"begun before a reset":         {yielding: []step{begin}, isReset: true, want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			o := newOwners(t)
			g := o.group(bucket.Limit{Algorithm: bucket.FixedWindow, Count: 1e9, Per: 24 * time.Hour, Burst: 1e9, Tag: 1})
			yielding, _ := New(1, 64<<20, o.limits, Lending{})
			staying, _ := New(1, 64<<20, o.limits, Lending{})
			apply := func(at *Table, steps []step) map[uint64]Repeat {
				costs := make(map[uint64]Repeat)
				for _, s := range steps {
					s.Life = time.Minute
					s.Valid = time.Hour
					for s.Number = 1; s.Number <= count; s.Number++ {
						_, err := at.Book(0, mergeKey, g, mergeNow, &s.Request, s.cost)
						must(err)
						costs[s.Number] = Repeat{ID: mergeKey, Limits: g.limits, Costs: []int64{s.cost}}
					}
				}
				return costs
			}
			for _, side := range []*Table{yielding, staying} {
				side.Take(0, mergeKey, g, mergeNow, earlier)
				apply(side, c.both)
			}
			wall := time.Unix(3600, 0)
			d := Divergence{Before: yielding.SnapshotDurable(0, mergeNow, wall), OwnerLost: true}
			apply(staying, c.staying)
			costs := apply(yielding, c.yielding)
			d.After = yielding.SnapshotDurable(0, mergeNow, wall)
			resets := make(map[bucket.ID][]uint64)
			if c.isReset {
				resets[mergeKey] = []uint64{1}
			}

			corrections, err := yielding.Diff(d, mergeNow, wall)
			must(err)
			d.Repeats = costs
			pieces, err := yielding.Operations(d, mergeNow, wall)
			must(err)
			if len(pieces) != 3 {
				t.Errorf("got %d pieces, want 3", len(pieces))
			}
			for _, piece := range pieces {
				_, err := staying.Reconcile(0, piece, resets, mergeNow, wall)
				must(err)
			}
			for _, correction := range corrections {
				correction.Numbers = nil // the pieces have them
				must(staying.Correct(0, correction, mergeNow))
			}
			apply(staying, c.later)

			expired := mergeNow + bucket.Instant(2*time.Minute)
			staying.EndBookings(expired)
			var room [MaxStates]bucket.State
			s, _, _ := staying.peek(&staying.parts[0], mergeKey, g, expired, &room)
			if got := s.Usage(expired)[0] - earlier; got != c.want*count {
				t.Errorf("%d reservations have used %d, want %d each", count, got, c.want)
			}
		})
	}
}

// TestSnapshotHasCancellations: the other side needs them, even if this side has no usage in the partition.
func TestSnapshotHasCancellations(t *testing.T) {
	o := newOwners(t)
	g := o.group(bucket.Limit{Algorithm: bucket.FixedWindow, Count: 100, Per: 24 * time.Hour, Burst: 100, Tag: 1})
	o.book(o.former, g, booking.Settle, 1, 0)
	wall := time.Unix(3600, 0)
	pieces, err := o.former.Operations(Divergence{After: o.former.SnapshotDurable(0, mergeNow, wall)}, mergeNow, wall)
	if err != nil || len(pieces) != 1 {
		t.Errorf("got %d pieces and %v, want 1", len(pieces), err)
	}
}
