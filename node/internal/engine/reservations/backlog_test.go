package reservations

import (
	"testing"
	"time"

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

func TestDurableUsageWaitsWithoutDeadline(t *testing.T) {
	for name, c := range map[string]struct {
		answer         result
		unbooked, kept bool
	}{
		"the table is full":          {noRoom, false, true},
		"a fallback admitted it":     {unanswered, true, true},
		"the owner has its estimate": {unanswered, false, false},
	} {
		o := newOwner(t)
		o.says = c.answer
		u := o.update(booking.Settle, 1)
		u.Unbooked = c.unbooked
		o.Deliver(&u)
		o.pass(u.Valid + time.Minute)
		if kept := o.Len() == 1; kept != c.kept || kept == (o.dropped.Load() == 1) {
			t.Errorf("%s: %d kept and %d dropped", name, o.Len(), o.dropped.Load())
		}
		o.says = accepted
		o.pass(2 * keepFor)
		if _, all := o.WithoutRoom(u.ID); o.Len() != 0 || all != 0 {
			t.Errorf("%s: after the acknowledgement %d are kept, and %d wait for room", name, o.Len(), all)
		}
	}
}

func TestLargeBacklogIsRetriedInTurns(t *testing.T) {
	const updates = 8 * maxRetries
	o := newOwner(t)
	o.says = noRoom
	u := o.update(booking.Settle, 1)
	for u.Number = range uint64(updates) {
		o.Deliver(&u)
	}
	o.says = accepted
	o.pass(retryAfter)
	if retried := len(o.heard) - updates; retried != maxRetries {
		t.Errorf("%d retries at once, want %d", retried, maxRetries)
	}
	o.pass(16 * interval)
	if left, _ := o.Uncharged(); left != 0 || o.Len() != 0 {
		t.Errorf("%d updates had no turn, and %d are kept for a replay", left, o.Len()-left)
	}
}
