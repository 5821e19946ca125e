package reservations

import (
	"context"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/cluster"
)

// Leased tokens must not be outstanding for long, so a lease-backed reservation is handed off to
// the key's owner after a second. That happens sooner if the lease must be returned, the key moves,
// or the lease cannot cover an extension. The tokens stay held until the owner answers, and are
// spent only if it confirms that they back the reservation.

// handOffAfter leaves time for the owner to answer before the lease can expire.
const handOffAfter = lease.TTL / 2

// A handoff is a reservation on its way to the key's owner.
type handoff struct {
	done <-chan struct{} // closed when it is complete
	// paid has the tokens held since paidAt, for a caller who cannot wait. It is nil if the limits
	// changed.
	paid   []int64
	paidAt time.Duration
}

// HandOff schedules the handoff of a key's reservations. It does not block.
func (l *Leased) HandOff(id bucket.ID) {
	if l.isEmpty() {
		return
	}
	l.recallMu.Lock()
	defer l.recallMu.Unlock()
	l.recalled[id] = struct{}{}
}

// handOffAndUnlock starts the handoff of r, unless it has started, so that u can follow it.
func (l *Leased) handOffAndUnlock(s *shard, r *backed, u *Update) handoff {
	if r.gone == nil {
		r.gone = make(chan struct{})
	}
	h := handoff{done: r.gone}
	if r.Group.IsLike(u.Group) {
		h.paid, h.paidAt = r.Paid, r.PaidAt
	}
	var first attempt
	if r.sent == 0 {
		first = r.attempt(l.cl.Elapsed())
	}
	s.Unlock()
	if first.update != nil {
		l.post(first)
	}
	return h
}

// run hands off what is due and forgets old settlements, until ctx ends.
func (l *Leased) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { clock.Poll(ctx, time.Minute, l.forgetSettled) })
	clock.PollWhile(ctx, interval, l.wake, func() bool {
		if !l.isEmpty() {
			l.handOffDue()
		}
		return !l.isEmpty()
	})
}

func (l *Leased) handOffDue() {
	l.recallMu.Lock()
	recalled := l.recalled
	l.recalled = make(map[bucket.ID]struct{})
	l.recallMu.Unlock()
	now, leaving := l.cl.Elapsed(), l.cl.Stage() != cluster.Running
	var due []attempt
	for i := range l.shards {
		s := &l.shards[i]
		s.Lock()
		for _, r := range s.open {
			_, wanted := recalled[r.ID]
			switch {
			case r.hasLapsed(now):
				l.lapse(s, r)
			case r.expires <= now: // no owner answered in time
				l.remove(s, r)
			case r.sent == 0 && (leaving || wanted || now-r.PaidAt >= handOffAfter),
				r.sent != 0 && now-r.sent >= retryAfter:
				due = append(due, r.attempt(now))
			}
		}
		s.Unlock()
	}
	for _, a := range due {
		l.post(a)
	}
}

// An attempt is one message of a handoff.
type attempt struct {
	update *Update       // with its group pinned
	sent   time.Duration // identifies the attempt
}

func (r *backed) attempt(now time.Duration) attempt {
	r.sent = max(now, r.sent+1)
	u := r.Update
	u.Life, u.Valid = max(r.lapses-now, 0), max(r.expires-now, time.Second)
	u.Group.Pin()
	return attempt{&u, r.sent}
}

func (l *Leased) post(a attempt) {
	l.outbox.cfg.post(a.update, func(res result) { l.answered(a, res) })
}

// answered completes a handoff. The owner refuses it if it has booked the reservation without the lease.
func (l *Leased) answered(a attempt, res result) {
	u := a.update
	defer u.Group.Release()
	s := l.shard(u.Number)
	s.Lock()
	r := s.open[u.Number]
	if r == nil || r.sent != a.sent || res.needsRetry() {
		s.Unlock()
		return
	}
	spent := res == accepted
	l.leases.End(&r.held, l.cl.Now(), spent) // if the lease has expired, they are spent in any case
	l.remove(s, r)
	s.Unlock()
	if spent {
		l.outbox.keep(u)
	}
}

func (l *Leased) forgetSettled() {
	now := time.Now().Unix()
	for i := range l.shards {
		s := &l.shards[i]
		s.Lock()
		s.settled.forget(now)
		s.Unlock()
	}
}
