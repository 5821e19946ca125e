package paid

import (
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/node/internal/clock"
	"github.com/drossel-dev/drossel/node/internal/leasecache"
	"github.com/drossel-dev/drossel/node/internal/reservations"
)

// Config is what a Book needs of its node. All fields are required.
type Config struct {
	// Leases holds the tokens.
	Leases *leasecache.Cache
	// Now is the decision clock, by which leases end, and Elapsed the timer clock.
	Now     func() bucket.Instant
	Elapsed func() time.Duration
	// Leaving says that this node is about to end, and makes everything over.
	Leaving func() bool
	// Tell tells the owner of a key. done is called once, from any goroutine. Tell does not block.
	Tell func(w *reservations.Word, done func(reservations.Answer))
	// Told keeps what an owner has taken, in case that it is lost soon. Owe tells an owner until it has taken it.
	Told, Owe func(w *reservations.Word)
}

// Book has the reservations. All methods are safe for concurrent use.
type Book struct {
	cfg    Config
	count  atomic.Int64
	wake   clock.Wake
	shards [shards]shard

	recallMu sync.Mutex
	recalled map[bucket.ID]struct{} // keys whose reservations are to be made over now
}

const shards = 64

type shard struct {
	sync.Mutex
	open    map[uint64]*record
	settled settled
}

// record is one reservation that a lease pays.
type record struct {
	reservations.Word // that makes it over: what is held is in Paid
	held              leasecache.Held
	ends              time.Duration // until then it is held, if it has not begun
	until             time.Duration // then it can't be settled any more
	told              time.Duration // when the owner was told of it last; 0 is never
	over              chan struct{} // closed when it is not here any more; nil while nobody has to wait for that
}

// New returns an empty Book.
func New(cfg Config) *Book {
	b := &Book{cfg: cfg, wake: make(clock.Wake, 1), recalled: make(map[bucket.ID]struct{})}
	for i := range b.shards {
		b.shards[i].open = make(map[uint64]*record)
	}
	return b
}

// IsEmpty says that nothing is here that the owners do not know.
func (b *Book) IsEmpty() bool { return b.count.Load() == 0 }

func (b *Book) shard(number uint64) *shard { return &b.shards[number%shards] }

// Add keeps a reservation. The word asks for it, and Paid says what was held of each limit at PaidAt.
func (b *Book) Add(w *reservations.Word, held leasecache.Held) {
	w.Group.Pin()
	r := &record{Word: *w, held: held, ends: w.PaidAt + w.Life, until: w.PaidAt + w.Valid}
	b.count.Add(1)
	b.wake.Send()
	s := b.shard(w.Number)
	s.Lock()
	defer s.Unlock()
	s.open[w.Number] = r
}

// remove forgets a reservation. Its shard is locked.
func (b *Book) remove(s *shard, r *record) {
	delete(s.open, r.Number)
	b.count.Add(-1)
	if r.over != nil {
		close(r.over)
	}
	r.Group.Release()
}

// Outcome is what has become of something that was said of a reservation.
type Outcome uint8

// The outcomes.
const (
	Elsewhere Outcome = iota // the owner of the key has to be told
	Done                     // it was done here
	Gone                     // nothing was done, for the reservation was settled before
	Waits                    // the owner has to be told, once it has the reservation
)

// Handing is a reservation that is being made over to the owner of its key.
type Handing struct {
	// Over is closed when that is done.
	Over <-chan struct{}
	// Paid is what pays for it since PaidAt, for those who can't wait. It is nil if the limits have changed.
	Paid   []int64
	PaidAt time.Duration
}

// Settle books what w says of a reservation that ends at a Unix time.
func (b *Book) Settle(w *reservations.Word, ends int64) (Outcome, Handing) {
	s := b.shard(w.Number)
	s.Lock()
	r := s.open[w.Number]
	if r == nil {
		defer s.Unlock()
		return s.absent(w.Number, ends), Handing{}
	}
	if r.told == 0 && r.Group.IsLike(w.Group) {
		if more, ok := b.cfg.Leases.Settle(&r.held, b.cfg.Now(), r.used(w)); ok {
			b.remove(s, r)
			s.settled.add(w.Number, ends)
			s.Unlock()
			b.charge(w, more)
			return Done, Handing{}
		}
	}
	return b.wait(s, r, w)
}

// used returns what w says that was used of each limit, with what is held where it does not say. The result must not be changed.
func (r *record) used(w *reservations.Word) []int64 {
	if len(w.Each) > 0 && w.Keep == 0 {
		return w.Each
	}
	used := slices.Clone(w.Each)
	if len(used) == 0 {
		used = slices.Repeat([]int64{w.Cost}, len(r.Paid))
	}
	for i := range used {
		if w.Keep&(1<<i) != 0 {
			used[i] = r.Paid[i]
		}
	}
	return used
}

// charge has the owner charge what the lease could not pay. It is a settlement of its own, for the owner does not know the reservation.
func (b *Book) charge(w *reservations.Word, more []int64) {
	if more == nil {
		return
	}
	owed := *w
	owed.Request = booking.Request{Verb: booking.Settle, Number: rand.Uint64(), Valid: w.Valid}
	owed.Cost, owed.Each = slices.Max(more), more
	b.cfg.Owe(&owed)
}

// Ask has a reservation be at least in the state and at the costs of w.
func (b *Book) Ask(w *reservations.Word, ends int64) (Outcome, Handing) {
	now := b.cfg.Elapsed()
	s := b.shard(w.Number)
	s.Lock()
	r := s.open[w.Number]
	if r != nil && r.hasLapsed(now) {
		b.lapse(s, r)
		r = nil
	}
	if r == nil {
		defer s.Unlock()
		return s.absent(w.Number, ends), Handing{}
	}
	if r.told != 0 || !r.Group.IsLike(w.Group) || !b.raise(r, w) {
		return b.wait(s, r, w)
	}
	r.State = max(r.State, w.State)
	r.ends = max(r.ends, now+w.Life)
	s.Unlock()
	return Done, Handing{}
}

// raise holds as much as w says, if that is more.
func (b *Book) raise(r *record, w *reservations.Word) bool {
	costs := slices.Clone(r.Paid)
	for i, cost := range r.used(w) {
		costs[i] = max(costs[i], cost)
	}
	if slices.Equal(costs, r.Paid) {
		return true
	}
	if !b.cfg.Leases.Raise(&r.held, b.cfg.Now(), costs) {
		return false
	}
	r.Paid, r.Cost, r.Each = costs, slices.Max(costs), costs
	return true
}

// hasLapsed says whether what is held gives itself back.
func (r *record) hasLapsed(now time.Duration) bool {
	return r.told == 0 && r.State == booking.Held && r.ends <= now
}

func (b *Book) lapse(s *shard, r *record) {
	b.cfg.Leases.End(&r.held, b.cfg.Now(), false)
	b.remove(s, r)
}

// absent says what is known of a reservation that is not here.
func (s *shard) absent(number uint64, ends int64) Outcome {
	if s.settled.has(number, ends) {
		return Gone
	}
	return Elsewhere
}

// wait has a reservation made over, and returns what tells when that is done. It unlocks the shard.
func (b *Book) wait(s *shard, r *record, w *reservations.Word) (Outcome, Handing) {
	if r.over == nil {
		r.over = make(chan struct{})
	}
	h := Handing{Over: r.over}
	if r.Group.IsLike(w.Group) {
		h.Paid, h.PaidAt = r.Paid, r.PaidAt
	}
	var due *reservations.Word
	told := r.told
	if told == 0 {
		due = r.next(b.cfg.Elapsed())
		told = r.told
	}
	s.Unlock()
	if due != nil {
		b.tell(due, told)
	}
	return Waits, h
}
