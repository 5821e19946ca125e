package paid

import (
	"context"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/node/internal/clock"
	"github.com/drossel-dev/drossel/node/internal/reservations"
)

const (
	// handOverAfter is how long tokens are held here. Later the lease could end before the owner has answered.
	handOverAfter = lease.TTL / 2
	// interval is how often the reservations are looked at.
	interval = 50 * time.Millisecond
	// retryAfter is how long the answer of an owner is waited for before it is told again.
	retryAfter = 250 * time.Millisecond
)

// HandOver has what is held of a key made over to its owner soon. It does not block.
func (b *Book) HandOver(id bucket.ID) {
	if b.IsEmpty() {
		return
	}
	b.recallMu.Lock()
	defer b.recallMu.Unlock()
	b.recalled[id] = struct{}{}
}

// Run makes over what is due, and forgets what was settled long ago, until ctx ends.
func (b *Book) Run(ctx context.Context) {
	var tidying sync.WaitGroup
	defer tidying.Wait()
	tidying.Go(func() { clock.Poll(ctx, time.Minute, func() { b.forget(time.Now().Unix()) }) })
	clock.PollWhile(ctx, interval, b.wake, func() bool {
		if !b.IsEmpty() {
			b.look()
		}
		return !b.IsEmpty()
	})
}

type due struct {
	word *reservations.Word
	told time.Duration
}

// look makes over what is due.
func (b *Book) look() {
	b.recallMu.Lock()
	recalled := b.recalled
	b.recalled = make(map[bucket.ID]struct{})
	b.recallMu.Unlock()
	now, leaving := b.cfg.Elapsed(), b.cfg.Leaving()
	var all []due
	for i := range b.shards {
		s := &b.shards[i]
		s.Lock()
		for _, r := range s.open {
			_, wanted := recalled[r.ID]
			switch {
			case r.hasLapsed(now):
				b.lapse(s, r)
			case r.until <= now: // no owner has answered in time
				b.remove(s, r)
			case r.told == 0 && (leaving || wanted || now-r.PaidAt >= handOverAfter), r.told != 0 && now-r.told >= retryAfter:
				w := r.next(now)
				all = append(all, due{w, r.told})
			}
		}
		s.Unlock()
	}
	for _, d := range all {
		b.tell(d.word, d.told)
	}
}

// next returns what the owner is told of a reservation now, with a pin.
func (r *record) next(now time.Duration) *reservations.Word {
	r.told = max(now, r.told+1) // so that it names this time
	w := r.Word
	w.Life, w.Valid = max(r.ends-now, 0), max(r.until-now, time.Second)
	w.Group.Pin()
	return &w
}

func (b *Book) tell(w *reservations.Word, told time.Duration) {
	b.cfg.Tell(w, func(a reservations.Answer) { b.answered(w, told, a) })
}

// answered takes in what an owner says of a reservation that is made over to it: that the tokens pay for it, or that it has booked it by other means.
func (b *Book) answered(w *reservations.Word, told time.Duration, a reservations.Answer) {
	defer w.Group.Release()
	s := b.shard(w.Number)
	s.Lock()
	r := s.open[w.Number]
	if r == nil || r.told != told || a == reservations.Lost {
		s.Unlock()
		return
	}
	paid := a == reservations.Taken
	b.cfg.Leases.End(&r.held, b.cfg.Now(), paid) // if the lease has ended, they are spent
	b.remove(s, r)
	s.Unlock()
	if paid {
		b.cfg.Told(w)
	}
}

func (b *Book) forget(now int64) {
	for i := range b.shards {
		s := &b.shards[i]
		s.Lock()
		s.settled.forget(now)
		s.Unlock()
	}
}
