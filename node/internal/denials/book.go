package denials

import (
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// Limit is one limit of one key. The Key is zero if no bucket has decided.
type Limit struct {
	Key          bucket.ID
	Policy, Name string
}

// Request is what is remembered of a request. It has no secrets.
type Request struct {
	Key, Tenant, Route, Model, Caller, Tier string
	Parts                                   []string // of the key; nil if one is a secret
}

// Denial is the first of the denials that share an ID.
type Denial struct {
	Limit
	Request  Request
	Decision policy.Decision
	Time     time.Time
	At       bucket.Instant // the same by a monotonic clock
	Since    time.Time      // what was taken since then counts against the limit
	Began    time.Time      // since then such denials have come without a longer pause
	Rule     *bucket.Limit  // nil if no limit has spoken
	Breaker  string         // who had opened the breaker that denied, and why
	Count    int64          // set only in the copies that a Book returns
	Cost     int64
	Money    bool // Cost and tallies are billionths of the currency
	Shared   bool // other tenants may have the same key

	count *atomic.Int64
}

// alike are denials that may share an ID.
type alike struct {
	Limit
	tenant   string
	degraded bool
}

func (d *Denial) alike() alike { return alike{d.Limit, d.Request.Tenant, d.Decision.Degraded} }

const (
	shards = 16
	// A node has at most 32,768 denials and 8,192 tallies.
	maxDenials, maxTallies = 2048, 512
	// shareFor is how long denials that are alike get the same ID, so that one busy key does not drive out all others.
	shareFor = time.Second
	// longerPause ends a run of denials.
	longerPause = 5 * time.Minute
	// MaxText bounds each text of a record, in bytes.
	MaxText = 200
)

// Book has the records. Make it with New. All methods are safe for concurrent use.
type Book struct {
	Watched
	Names  Names
	keep   time.Duration
	shards [shards]shard
	busy   [1024]atomic.Pointer[Denial] // some of the latest, by key; changed with the lock of their shard
}

type shard struct {
	sync.Mutex
	denials []*Denial // oldest first
	latest  map[alike]*Denial
	tallies []*Tally // oldest first
	open    map[Limit]*Tally
}

// New returns a Book that keeps denials for some time.
func New(keep time.Duration) *Book {
	b := &Book{keep: keep}
	for i := range b.shards {
		b.shards[i].latest, b.shards[i].open = make(map[alike]*Denial), make(map[Limit]*Tally)
	}
	return b
}

func (b *Book) shard(key bucket.ID) *shard { return &b.shards[key.Lo%shards] }

func (b *Book) busySlot(key bucket.ID) *atomic.Pointer[Denial] {
	return &b.busy[key.Hi%uint64(len(b.busy))]
}

// Busy returns a denial of a key whose ID is still shared, or nil. It takes no lock and may miss one. The caller must not change it, and calls Again if
// the next denial is like it.
func (b *Book) Busy(now bucket.Instant, key bucket.ID) *Denial {
	if d := b.busySlot(key).Load(); d != nil && d.Key == key && d.isShared(now) {
		return d
	}
	return nil
}

func (d *Denial) isShared(now bucket.Instant) bool { return now-d.At < bucket.Instant(shareFor) }

// Again counts one more denial like d, and returns its ID.
func (d *Denial) Again() policy.DenialID {
	d.count.Add(1)
	return d.Decision.Denial
}

// counted returns a copy with the present Count.
func (d *Denial) counted() *Denial {
	c := *d
	c.Count = d.count.Load()
	return &c
}

// Repeat counts a denial that is like a recent one, and returns the ID of that. If it is false, call Deny.
func (b *Book) Repeat(now bucket.Instant, l Limit, tenant string, degraded bool) (id policy.DenialID, ok bool) {
	s := b.shard(l.Key)
	s.Lock()
	defer s.Unlock()
	d := s.latest[alike{l, cut(tenant), degraded}]
	if d == nil || !d.isShared(now) {
		return id, false
	}
	b.busySlot(l.Key).Store(d)
	return d.Again(), true
}

// Deny keeps a denial, and returns its new ID.
func (b *Book) Deny(d Denial) policy.DenialID {
	for d.Decision.Denial = (policy.DenialID{}); d.Decision.Denial == (policy.DenialID{}); {
		rand.Read(d.Decision.Denial[:]) // it never fails
	}
	r := &d.Request
	if len(r.Key) > MaxText {
		r.Parts = nil
	}
	for i, part := range r.Parts {
		r.Parts[i] = strings.Clone(cut(part))
	}
	for _, text := range []*string{&d.Policy, &d.Decision.Policy, &r.Key, &r.Tenant, &r.Route, &r.Model, &r.Caller, &r.Tier} {
		*text = strings.Clone(cut(*text))
	}
	d.count, d.Began = new(atomic.Int64), d.Time
	s := b.shard(d.Key)
	s.Lock()
	defer s.Unlock()
	if last := s.latest[d.alike()]; last != nil && d.Time.Sub(last.Time) < longerPause {
		d.Began = last.Began
	}
	if len(s.denials) == maxDenials {
		b.dropDenial(s.denials[0])
		s.denials[0], s.denials = nil, s.denials[1:]
	}
	s.denials, s.latest[d.alike()] = append(s.denials, &d), &d
	b.busySlot(d.Key).Store(&d)
	return d.Again()
}

func cut(text string) string { return text[:min(len(text), MaxText)] }

// dropDenial takes a denial out of the index. Its shard is locked. It is always true.
func (b *Book) dropDenial(d *Denial) bool {
	if s := b.shard(d.Key); s.latest[d.alike()] == d {
		delete(s.latest, d.alike())
	}
	b.busySlot(d.Key).CompareAndSwap(d, nil)
	return true
}

// Find returns a copy of the denial with an ID, or nil.
func (b *Book) Find(now time.Time, id policy.DenialID) (found *Denial) {
	for i := 0; i < shards && found == nil; i++ {
		s := &b.shards[i]
		s.Lock()
		if at := slices.IndexFunc(s.denials, func(d *Denial) bool { return d.Decision.Denial == id && now.Sub(d.Time) <= b.keep }); at >= 0 {
			found = s.denials[at].counted()
		}
		s.Unlock()
	}
	return found
}

// Expire removes what nobody can ask about any more. Call it once a minute.
func (b *Book) Expire(now time.Time) {
	b.Names.round.Add(1)
	b.Names.remove(func(n *name) bool { return now.Sub(n.until) > b.keep })
	b.remove(func(d *Denial) bool { return now.Sub(d.Time) > b.keep }, func(t *Tally) bool { return now.Sub(t.matters) > b.keep })
}

// Forget removes all records whose key, tenant or callers contain a name.
func (b *Book) Forget(whom string) {
	has := func(text string) bool { return strings.Contains(text, cut(whom)) }
	b.Names.remove(func(n *name) bool { return has(n.text) })
	b.remove(
		func(d *Denial) bool { return has(d.Request.Key) || has(d.Request.Tenant) || has(d.Request.Caller) },
		func(t *Tally) bool {
			return has(t.key) || slices.ContainsFunc(t.Callers, func(s Share) bool { return has(s.Name) })
		})
}

func (b *Book) remove(denial func(*Denial) bool, tally func(*Tally) bool) {
	for i := range b.shards {
		s := &b.shards[i]
		s.Lock()
		s.denials = slices.DeleteFunc(s.denials, func(d *Denial) bool { return denial(d) && b.dropDenial(d) })
		s.tallies = slices.DeleteFunc(s.tallies, func(t *Tally) bool { return tally(t) && s.dropTally(t) })
		s.Unlock()
	}
}
