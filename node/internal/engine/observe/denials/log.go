package denials

import (
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/deniallog"
)

// A Limit identifies one limit of one key. Key is zero if no bucket was involved. For an API key
// that was not accepted, Key is where it would be stored, and Name is the verdict.
type Limit struct {
	Key          bucket.ID
	Policy, Name string
	Shadow       bool `json:",omitempty"` // the limit is in shadow mode, so it only would have denied
}

// Request holds the recorded attributes of a request. It contains no secrets.
type Request struct {
	Key, Tenant, Route, Model, Caller, Tier string
	User, Address                           string   `json:",omitempty"`
	Parts                                   []string // the parts of Key; nil if one is secret
}

// A Denial records the first of a series of similar denials that share an ID.
type Denial struct {
	Limit
	Request  Request
	Decision policy.Decision
	Time     time.Time
	At       bucket.Instant // Time on the monotonic clock
	Since    time.Time      // usage since then counts against the limit
	Began    time.Time      // when the run of similar denials began (see runGap)
	Rule     *bucket.Limit  // the denying limit, or nil
	Breaker  string         // who opened the denying breaker, and why
	Block    string         `json:",omitempty"` // the denying block, with who added it and why
	APIKey   *APIKey        `json:",omitempty"`
	Count    int64          // set only in the copies that a Log returns
	Cost     int64
	Money    bool // Cost and tallies are billionths of the currency
	Shared   bool // other tenants may have the same key
	Inline   bool `json:",omitempty"` // the limit came with the request

	// Sender is a hash that tells the senders of one key apart. It never leaves the process.
	Sender uint64 `json:"-"`

	// count is for this ID. The first sender of a key in a second has the record that stands for the key, and
	// total, which the records of further senders share, counts for all of them.
	count, total *atomic.Int64
	isFurther    bool
	// hidden has hashes of the values that Request omits as secrets. They never leave the process.
	hidden []uint64
}

var hiddenSeed = maphash.MakeSeed()

// hashHidden ignores the scheme of a bearer token, which an operator may not know to include.
func hashHidden(value string) uint64 { return maphash.String(hiddenSeed, policy.BareKey(value)) }

// Hide lets Log.Latest and Log.Forget find d by a secret, without recording it. It ignores "".
func (d *Denial) Hide(secret string) {
	if secret != "" {
		d.hidden = append(d.hidden, hashHidden(secret))
	}
}

// A dedupKey is equal for denials that may share an ID.
type dedupKey struct {
	Limit
	sender   uint64 // only of further senders
	degraded bool
}

func (d *Denial) dedupKey() dedupKey {
	key := dedupKey{Limit: d.Limit, degraded: d.Decision.Degraded}
	if d.isFurther {
		key.sender = d.Sender
	}
	return key
}

// describes reports whether a denial of the given sender may have the ID of d.
func (d *Denial) describes(sender uint64) bool { return d.Sender == sender || d.Shadow || d.isGuess() }

const (
	shards = 16
	// The further senders of a key have shards of their own, so that a crowd at a shared limit evicts no keys.
	senderShards = 8
	enforced     = shards + senderShards
	// Limits in shadow mode and guessed API keys have shards of their own, so that they evict no others.
	shadowShards, guessShards = 4, 1
	// These bounds are per shard. A node has at most 32,768 ordinary denials and 8,192 tallies.
	maxDenials, maxTallies = 2048, 512
	// dedupWindow is how long similar denials share an ID, so that one busy key cannot evict all
	// others.
	dedupWindow = time.Second
	// runGap is the pause that ends a run of similar denials.
	runGap = 5 * time.Minute
	// MaxText bounds each string of a record, in bytes.
	MaxText = 200
)

// A Log holds a node's denials and usage tallies. Create it with New. It is safe for concurrent
// use.
type Log struct {
	Watched
	Names     Names
	retention time.Duration
	shards    [enforced + shadowShards + guessShards]shard
	busy      [1024]atomic.Pointer[Denial] // lock-free cache of each key's latest denial; written under the shard's lock
}

type shard struct {
	sync.Mutex
	denials []*Denial // oldest first
	latest  map[dedupKey]*Denial
	tallies []*Tally // oldest first
	open    map[Limit]*Tally
}

// New returns a Log that retains denials for the given time.
func New(retention time.Duration) *Log {
	b := &Log{retention: retention}
	for i := range b.shards {
		b.shards[i].latest, b.shards[i].open = make(map[dedupKey]*Denial), make(map[Limit]*Tally)
	}
	return b
}

// Retention returns how long denials are retained. It is 0 for a nil Log.
func (l *Log) Retention() time.Duration {
	if l == nil {
		return 0
	}
	return l.retention
}

func (l *Log) shard(limit Limit) *shard {
	switch {
	case limit.Shadow:
		return &l.shards[enforced+limit.Key.Lo%shadowShards]
	case limit.isGuess():
		return &l.shards[enforced+shadowShards]
	}
	return &l.shards[limit.Key.Lo%shards]
}

func (l *Log) senderShard(sender uint64) *shard { return &l.shards[shards+sender%senderShards] }

// shardsOf returns the shards with the denials of limits in shadow mode, or those with ordinary ones.
func (l *Log) shardsOf(shadow bool) []shard {
	if shadow {
		return l.shards[enforced : enforced+shadowShards]
	}
	return l.shards[:enforced]
}

func (l *Log) busySlot(key bucket.ID) *atomic.Pointer[Denial] {
	return &l.busy[key.Hi%uint64(len(l.busy))]
}

// Busy returns a key's latest denial if its ID may still be shared, or nil. It takes no lock and
// may miss. The caller must not modify the denial, and calls Again if the new denial is similar.
func (l *Log) Busy(now bucket.Instant, key bucket.ID) *Denial {
	if d := l.busySlot(key).Load(); d != nil && d.Key == key && d.isShared(now) {
		return d
	}
	return nil
}

func (d *Denial) isShared(now bucket.Instant) bool { return now-d.At < bucket.Instant(dedupWindow) }

// Again counts one more denial under d's ID, and returns the ID.
func (d *Denial) Again() policy.DenialID {
	d.count.Add(1)
	d.total.Add(1)
	return d.Decision.Denial
}

// snapshot returns a copy of d with the current Count.
func (d *Denial) snapshot() *Denial {
	c := *d
	c.Count = d.count.Load()
	return &c
}

// Repeat counts a denial under the ID of a recent similar one, and returns that ID. If ok is false,
// call Deny.
func (l *Log) Repeat(now bucket.Instant, limit Limit, sender uint64, degraded bool) (id policy.DenialID, ok bool) {
	key := dedupKey{Limit: limit, degraded: degraded}
	s := l.shard(limit)
	s.Lock()
	d := s.latest[key]
	if d != nil && d.isShared(now) && d.describes(sender) {
		defer s.Unlock()
		l.busySlot(limit.Key).Store(d)
		return d.Again(), true
	}
	s.Unlock()
	if d == nil {
		return id, false
	}
	key.sender = sender
	s = l.senderShard(sender)
	s.Lock()
	defer s.Unlock()
	if d = s.latest[key]; d == nil || !d.isShared(now) {
		return id, false
	}
	return d.Again(), true
}

// Deny records a denial and returns its new ID.
func (l *Log) Deny(d Denial) policy.DenialID {
	d.Decision.Denial = deniallog.NewID(d.Time)
	r := &d.Request
	if len(r.Key) > MaxText {
		r.Parts = nil
	}
	for i, part := range r.Parts {
		r.Parts[i] = strings.Clone(truncate(part))
	}
	texts := []*string{&d.Policy, &d.Decision.Policy, &r.Key, &r.Tenant, &r.Route, &r.Model, &r.Caller, &r.Tier, &r.User}
	for _, text := range texts {
		*text = strings.Clone(truncate(*text))
	}
	d.count, d.Began = new(atomic.Int64), d.Time
	s := l.shard(d.Limit)
	s.Lock()
	last := s.latest[d.dedupKey()]
	if last != nil && d.Time.Sub(last.Time) < runGap {
		d.Began = last.Began
	}
	if last != nil && last.isShared(d.At) && !last.describes(d.Sender) {
		s.Unlock()
		d.total, d.isFurther = last.total, true
		s = l.senderShard(d.Sender)
		s.Lock()
	} else {
		d.total = new(atomic.Int64)
		l.busySlot(d.Key).Store(&d)
	}
	defer s.Unlock()
	if len(s.denials) == maxDenials {
		l.dropDenial(s.denials[0])
		s.denials[0], s.denials = nil, s.denials[1:]
	}
	s.denials, s.latest[d.dedupKey()] = append(s.denials, &d), &d
	return d.Again()
}

func truncate(text string) string { return text[:min(len(text), MaxText)] }

// dropDenial removes a denial from the indexes. Its shard is locked. It returns true for use in
// slices.DeleteFunc.
func (l *Log) dropDenial(d *Denial) bool {
	s := l.shard(d.Limit)
	if d.isFurther {
		s = l.senderShard(d.Sender)
	}
	if s.latest[d.dedupKey()] == d {
		delete(s.latest, d.dedupKey())
	}
	l.busySlot(d.Key).CompareAndSwap(d, nil)
	return true
}

// Find returns a copy of the denial with the given ID, or nil.
func (l *Log) Find(now time.Time, id policy.DenialID) (found *Denial) {
	for i := 0; i < len(l.shards) && found == nil; i++ {
		s := &l.shards[i]
		s.Lock()
		at := slices.IndexFunc(s.denials, func(d *Denial) bool {
			return d.Decision.Denial == id && now.Sub(d.Time) <= l.retention
		})
		if at >= 0 {
			found = s.denials[at].snapshot()
		}
		s.Unlock()
	}
	return found
}

// Expire removes the records that are past their retention. Call it once a minute.
func (l *Log) Expire(now time.Time) {
	l.Names.round.Add(1)
	l.Names.remove(func(n *name) bool { return now.Sub(n.until) > l.retention })
	l.remove(
		func(d *Denial) bool { return now.Sub(d.Time) > l.retention },
		func(t *Tally) bool { return now.Sub(t.relevantUntil) > l.retention })
}

// Forget removes all records whose key, sender or caller contains the given text, and the denials that
// hide it.
func (l *Log) Forget(substr string) {
	hash := hashHidden(substr)
	matches := func(text string) bool { return strings.Contains(text, truncate(substr)) }
	l.Names.remove(func(n *name) bool { return matches(n.text) })
	l.remove(
		func(d *Denial) bool {
			r := &d.Request
			return slices.ContainsFunc([]string{r.Key, r.Tenant, r.Caller, r.User, r.Address}, matches) ||
				slices.Contains(d.hidden, hash)
		},
		func(t *Tally) bool {
			return matches(t.key) || slices.ContainsFunc(t.Callers, func(s Share) bool { return matches(s.Name) })
		})
}

func (l *Log) remove(denial func(*Denial) bool, tally func(*Tally) bool) {
	for i := range l.shards {
		s := &l.shards[i]
		s.Lock()
		s.denials = slices.DeleteFunc(s.denials, func(d *Denial) bool { return denial(d) && l.dropDenial(d) })
		s.tallies = slices.DeleteFunc(s.tallies, func(t *Tally) bool { return tally(t) && s.dropTally(t) })
		s.Unlock()
	}
}
