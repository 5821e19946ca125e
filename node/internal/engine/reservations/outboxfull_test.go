package reservations

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/booking"
)

func TestFullOutboxSendsUsageOnce(t *testing.T) {
	o := newOwner(t)
	filler := new(entry)
	for n := range uint64(2*maxUpdates - 1) {
		o.entries[entryKey{dropped: n + 1}] = filler
	}
	u := o.update(booking.Settle, 1)
	for i, c := range []struct {
		answer  result
		dropped uint64
	}{
		{unanswered, 0}, // the last that is kept for a retry
		{accepted, 0},
		{unanswered, 1},
	} {
		sent := false
		o.cfg.post = func(_ *Update, done func(result)) {
			sent = true
			done(c.answer)
		}
		u.Number++
		<-o.Deliver(&u)
		if !sent || o.dropped.Load() != c.dropped || len(o.entries) != 2*maxUpdates {
			t.Errorf("update %d: sent is %v, with %d dropped and %d kept", i, sent, o.dropped.Load(), len(o.entries))
		}
	}
}
