package redis

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
)

func TestRequestIDsAreNeverDroppedEarly(t *testing.T) {
	s := newStore(t)
	small := strings.NewReplacer("MAX_IDS = 65536", "MAX_IDS = 10", "MAX_DONE = 65536", "MAX_DONE = 10")
	s.script = rueidis.NewLuaScript(small.Replace(Script))
	l := bucket.Limit{Algorithm: bucket.CalendarWindow, Calendar: bucket.Year, Count: 1000, Burst: 1000, Tag: 1}
	check := func(id uint64, second float64) Reply {
		return s.book("k", l, 1, second, booking.Request{
			Verb: booking.Ask, State: booking.Settled, Number: id, Alias: id, Valid: booking.IDWindow,
		})
	}
	settle := func(number uint64, second float64) Reply {
		return s.book("k", l, 0, second, booking.Request{Verb: booking.Settle, Number: number, Valid: 15 * time.Minute})
	}
	for round := range 2 { // the second time the first ten IDs are repeated
		for id := uint64(1); id <= 12; id++ {
			if r := check(id, float64(round*100)); !r.Decision.Allowed || r.Forgotten != (id > 10) {
				t.Errorf("ID %d: %+v", id, r)
			}
		}
		for i := range uint64(30) { // settled reservations, of which the oldest are dropped
			number, second := uint64(100*round+100)+i, float64(100*round)+float64(i)
			if settle(number, second); !settle(number, second).Gone {
				t.Errorf("reservation %d is not remembered", number)
			}
		}
	}
	const at = 1_800_000_130_000_000
	refund := Ask{Do: Refund, Limits: []bucket.Limit{l}, Costs: []int64{1}, Once: 99}
	if r, err := s.play("k", refund, at*1000, at); err != nil || !r.Forgotten || r.Decision.Remaining != 1000-12-2+1 {
		t.Errorf("a refund: %+v, %v", r, err)
	}
	if r := check(13, 2000); r.Forgotten {
		t.Errorf("after all IDs have expired: %+v", r)
	}
}
