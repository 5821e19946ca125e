package merge

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

// A cluster began from a backup with an open reservation, and has settled it. Another cluster adopts both origins.
func TestAdoptionCountsReservationOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := newOwner(t)
		now := m.cfg.Now()
		g, err := m.cfg.Limits.Intern([]bucket.Limit{{Per: time.Hour, Burst: 1000}})
		if err != nil {
			t.Fatal(err)
		}
		key := bucket.ID{Lo: 1}
		book := func(verb booking.Verb, number uint64, cost int64) {
			r := booking.Request{Verb: verb, State: booking.Begun, Number: number, Life: time.Hour, Valid: time.Hour}
			if _, err := m.cfg.Replicas.Book(0, key, g, now, &r, cost); err != nil {
				t.Fatal(err)
			}
		}
		book(booking.Settle, 1, 300)
		book(booking.Ask, 2, 100)
		backup := &fork{Origins: origins{10}, Known: version{AsOf: time.Now()}, base: m.snapshot(m.cfg.Replicas, 0)}
		book(booking.Settle, 2, 5)
		s := state{version: backup.Known, batches: m.snapshot(m.cfg.Replicas, 0)}
		s.history = history{label: label{origins: origins{11}}, forks: []*fork{backup}}

		r := m.newRound(0, history{label: label{origins: origins{12}}})
		r.adopt(s)
		if d, _, err := m.cfg.Owned.Peek(0, key, g, now, 0); err != nil || r.err != nil || d.Remaining != 695 {
			t.Errorf("%d remain, want 695; %v, %v", d.Remaining, err, r.err)
		}
	})
}
