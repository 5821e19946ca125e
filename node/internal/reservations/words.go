package reservations

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/central"
	"github.com/drossel-dev/drossel/node/internal/clock"
)

// Word is what is said of one reservation to the owner of one key.
type Word struct {
	ID        bucket.ID
	Partition int
	Group     *table.Group
	booking.Request
	Cost int64
	Each []int64
	// PaidAt is when the tokens of Paid were taken aside, on the timer clock.
	PaidAt time.Duration
	// Store is set if a central store decides the key, and no owner. The store keeps what it has taken, so it is told only what is owed, and that until it has answered.
	Store *central.Limits
}

// Answer is what has become of a word.
type Answer uint8

// The answers.
const (
	Lost    Answer = iota // nobody knows whether the owner has taken it
	Taken                 // it has
	Refused               // it says no: what is in flight has ended there
)

// Config is what Words need of their node. All fields are required.
type Config struct {
	// Tell tells the owner of a partition. done is called once, from any goroutine. Tell does not block.
	Tell func(w *Word, done func(Answer))
	// Routes returns something that differs whenever some partition may have another owner.
	Routes func() any
	// Owner returns who decides for a partition now; it differs for each node. It is not asked about words to the store.
	Owner func(partition int) int
	// Elapsed is the timer clock.
	Elapsed func() time.Duration
}

const (
	// interval is how often the words are looked at.
	interval = 50 * time.Millisecond
	// sweepInterval is how often those are looked at that are only kept.
	sweepInterval = time.Second
	// retryAfter is how long the answer to a word is waited for before it is told again.
	retryAfter = 250 * time.Millisecond
	// storeRetryAfter is the same for a central store, which has a second to answer.
	storeRetryAfter = 1250 * time.Millisecond
	// keptFor is how long a word is kept that the owner has taken: longer than a copy takes, and until the loss of an owner is noticed.
	keptFor = 5 * time.Second
	// maxWords bounds them. Above it the tokens of lost owners are forgotten first.
	maxWords = 1 << 17
)

// Words are those of a node.
type Words struct {
	cfg Config

	mu     sync.Mutex
	by     map[name]*word
	active map[name]*word      // of them those that are owed, or in flight
	calls  map[bucket.ID]int64 // how many of them are calls in flight, by key, and how many are about to be
	said   uint64              // the last number of a word
	ended  bool                // nothing is renewed any more
	routes any                 // when words were last looked at
	swept  time.Duration       // when all were last looked at
	recent recent

	dropped atomic.Uint64
}

// name names a word: what is said later of the same reservation at the same key takes its place. That an attempt is dropped says nothing of others, so it has a
// name of its own.
type name struct {
	id      bucket.ID
	number  uint64
	dropped uint64 // the attempt
}

func nameOf(w *Word) name {
	n := name{id: w.ID, number: w.Number}
	if w.Verb == booking.Drop {
		n.dropped = w.Try
	}
	return n
}

type word struct {
	Word
	said  uint64 // differs whenever something else is said, or to somebody else
	owner int    // who has taken it
	owed  bool
	told  time.Duration // when it was last told; 0 is never
	until time.Duration // then it is forgotten
	call  *call         // of what is in flight
}

// New returns Words without any.
func New(cfg Config) *Words {
	return &Words{cfg: cfg, by: make(map[name]*word), active: make(map[name]*word), calls: make(map[bucket.ID]int64)}
}

// Dropped returns how many words no owner has taken in time.
func (ws *Words) Dropped() uint64 { return ws.dropped.Load() }

// Len returns how many words there are, and how many of them are owed.
func (ws *Words) Len() (all, owed int) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.active {
		if w.owed {
			owed++
		}
	}
	return len(ws.by), owed
}

// OwedToStore returns how many words the store has not taken yet.
func (ws *Words) OwedToStore() (owed int) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, w := range ws.by {
		if w.owed && w.Store != nil {
			owed++
		}
	}
	return owed
}

// AreTaken says that owners have taken all words.
func (ws *Words) AreTaken() bool {
	_, owed := ws.Len()
	return owed == 0
}

// Told keeps a word that the owner has taken.
func (ws *Words) Told(w *Word) {
	now := ws.cfg.Elapsed()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.add(w, false, now)
}

// Owe tells a word, and again until the owner has taken it.
func (ws *Words) Owe(of *Word) {
	now := ws.cfg.Elapsed()
	ws.mu.Lock()
	w := ws.add(of, true, now)
	if w == nil {
		ws.mu.Unlock()
		return
	}
	told := w.tell(now)
	ws.mu.Unlock()
	ws.cfg.Tell(&told.Word, func(a Answer) { ws.answered(told, a) })
}

func (ws *Words) drop(w *word) {
	delete(ws.by, nameOf(&w.Word))
	delete(ws.active, nameOf(&w.Word))
	w.Group.Release()
	ws.stop(w)
}

// add takes a word in, and returns it, or nil if there are too many.
func (ws *Words) add(of *Word, owed bool, now time.Duration) *word {
	w := ws.by[nameOf(of)]
	switch {
	case w == nil && of.Store != nil && !owed:
		return nil
	case w == nil && len(ws.by) >= maxWords:
		if owed {
			ws.dropped.Add(1)
		}
		return nil
	case w == nil:
		w = &word{Word: *of}
		w.Group.Pin()
		ws.by[nameOf(of)] = w
	default:
		w.follow(of)
	}
	if w.Verb != booking.Ask {
		ws.stop(w)
	}
	ws.said++
	w.said, w.owner = ws.said, ws.cfg.Owner(w.Partition)
	switch {
	case w.call != nil: // it is told again all the time, until it ends
	case w.Store != nil: // it may be away for long
		w.owed, w.until = true, math.MaxInt64
		ws.active[nameOf(&w.Word)] = w
	case owed:
		w.owed, w.told, w.until = true, 0, now+max(w.Valid, keptFor)
		ws.active[nameOf(&w.Word)] = w
	case !w.owed:
		w.until = now + keptFor
	}
	return w
}

// follow has a word say what a later one of the same reservation does. What was settled or dropped is final.
func (w *word) follow(of *Word) {
	if w.Verb != booking.Ask {
		return
	}
	was := w.Word
	of.Group.Pin()
	was.Group.Release()
	w.Word = *of
	w.Granted = w.Granted || was.Granted // the caller goes by that
	if of.Paid == nil {                  // an owner that does not know the reservation has to know that all the same
		w.Paid, w.PaidAt = was.Paid, was.PaidAt
	}
	if of.Verb != booking.Ask {
		return
	}
	w.State = max(w.State, was.State)
	if was.Group == of.Group {
		w.Cost, w.Each = atLeast(&was, of)
	}
}

// atLeast returns the larger of the costs of two words, limit by limit.
func atLeast(a, b *Word) (cost int64, each []int64) {
	if len(a.Each) == 0 && len(b.Each) == 0 {
		return max(a.Cost, b.Cost), nil
	}
	each = make([]int64, len(a.Group.Limits()))
	for i := range each {
		each[i] = max(a.cost(i), b.cost(i))
	}
	return slices.Max(each), each
}

func (w *Word) cost(i int) int64 {
	if len(w.Each) > 0 {
		return w.Each[i]
	}
	return w.Cost
}

// Run tells what is to be told until ctx ends.
func (ws *Words) Run(ctx context.Context) {
	clock.PollOrRest(ctx, interval, nil, func(bool) bool {
		ws.look()
		ws.mu.Lock()
		defer ws.mu.Unlock()
		return len(ws.by) == 0
	})
	ws.end()
}

// look tells what is due, and forgets what is not needed any more.
func (ws *Words) look() {
	now, routes := ws.cfg.Elapsed(), ws.cfg.Routes()
	for _, w := range ws.due(now, routes) {
		ws.cfg.Tell(&w.Word, func(a Answer) { ws.answered(w, a) })
	}
}

// due returns the words to be told now. They are copies, each with a pin.
func (ws *Words) due(now time.Duration, routes any) (due []*word) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	moved, all := routes != ws.routes, ws.active
	if ws.routes = routes; moved {
		ws.tellRecent(now)
	}
	if moved || now-ws.swept >= sweepInterval {
		all, ws.swept = ws.by, now
	}
	for of, w := range all {
		if ws.hasEnded(w, now) {
			if w.owed {
				ws.dropped.Add(1)
			}
			ws.drop(w)
			continue
		}
		if moved && !w.owed {
			if owner := ws.cfg.Owner(w.Partition); owner != w.owner {
				ws.said++
				w.said, w.owner, w.owed, w.told, w.Granted = ws.said, owner, true, 0, true
				ws.active[of] = w
			}
		}
		if w.call == nil && !w.owed {
			delete(ws.active, of)
			continue
		}
		if renews := w.call != nil && w.call.renews(now); !renews && (!w.owed || w.told != 0 && now-w.told < w.patience()) {
			continue
		}
		due = append(due, w.tell(now))
	}
	return due
}

func (w *Word) patience() time.Duration {
	if w.Store != nil {
		return storeRetryAfter
	}
	return retryAfter
}

// tell notes that a word is told now, and returns a copy, with a pin, for that.
func (w *word) tell(now time.Duration) *word {
	w.told = max(now, 1) // 0 is never
	told := *w
	told.Group.Pin()
	return &told
}

// answered takes in the answer to a word as it was told.
func (ws *Words) answered(told *word, a Answer) {
	defer told.Group.Release()
	now := ws.cfg.Elapsed()
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.by[nameOf(&told.Word)]
	if w == nil || w.said != told.said { // something else was said since
		return
	}
	if w.call != nil && a == Taken {
		w.call.renewed(told.told)
	}
	switch {
	case a == Lost:
	case a == Refused && w.call != nil, w.Store != nil:
		ws.drop(w)
	case a == Refused && w.Paid != nil: // the owner has booked it by other means, and has done nothing
		w.Paid, w.told = nil, 0
	case w.owed:
		w.owed, w.owner = false, ws.cfg.Owner(w.Partition)
		if w.call == nil {
			w.until = now + keptFor
			delete(ws.active, nameOf(&w.Word))
		}
	}
}
