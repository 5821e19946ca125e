package strictstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/redis"
	"github.com/drossel-dev/drossel/node/internal/base/arrears"
)

// wallClock is the time of a synctest bubble.
type wallClock struct{}

func (wallClock) Now() bucket.Instant  { return bucket.Instant(time.Now().UnixNano()) }
func (wallClock) TimeOfDay() time.Time { return time.Now() }

// testStore is a store in memory, with faults.
type testStore struct {
	memory redis.Memory
	mu     sync.Mutex
	fault  fault
	asked  []redis.Do
	late   []redis.Ask // sent while it was slow
}

type fault int

const (
	works fault = iota
	refuses
	losesAnswers
	slow // it reads requests after their callers have gone
)

func (s *testStore) set(f fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

func (s *testStore) Ask(ctx context.Context, a *redis.Ask) (r redis.Reply, err error) {
	s.mu.Lock()
	f := s.fault
	if s.asked = append(s.asked, a.Do); f == slow {
		s.late = append(s.late, *a)
	}
	s.mu.Unlock()
	if f == refuses {
		return r, fmt.Errorf("%w: refused", redis.ErrNotDone)
	}
	if f != slow {
		r, err = s.memory.Ask(wallClock{}.Now(), a)
	}
	if f != works {
		<-ctx.Done()
		return redis.Reply{}, ctx.Err()
	}
	return r, err
}

// calls returns how often the store was asked since the last time.
func (s *testStore) calls() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.asked)
	s.asked = nil
	return n
}

// run starts a Limiter, in a synctest bubble.
func run(t *testing.T) (*Limiter, *testStore) {
	t.Helper()
	s := new(testStore)
	c := New(Config{Name: "n1", Store: s, Clock: wallClock{}, Timeout: 8 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return c, s
}

var key = bucket.ID{Hi: 3, Lo: 4}

// perYear returns a limit of some tokens, of which none come back during a test.
func perYear(tokens int64, tag uint64) bucket.Limit {
	return bucket.Limit{Count: tokens, Per: 365 * 24 * time.Hour, Burst: tokens, Tag: tag}
}

func limitsOf(how policy.Strictness, limits ...bucket.Limit) *Limits {
	return NewLimits("api", limits, how)
}

func request(cost int64) *Request { return &Request{ID: key, Cost: cost, Timeout: time.Second} }

// decide decides as a node does.
func decide(t *testing.T, c *Limiter, l *Limits, r *Request) (res Result) {
	t.Helper()
	if c.Cached(l, r, &res) {
		return res
	}
	res, err := c.Decide(t.Context(), l, r)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

// unanswered asks a store that does not answer.
func unanswered(t *testing.T, c *Limiter, l *Limits, r *Request) *Unanswered {
	t.Helper()
	res, err := c.Decide(t.Context(), l, r)
	lost, ok := errors.AsType[*Unanswered](err)
	if !ok {
		t.Fatalf("%+v, %v: want no answer", res, err)
	}
	return lost
}

// remaining asks the store itself.
func remaining(t *testing.T, s *testStore, l *Limits) int64 {
	t.Helper()
	r, err := s.memory.Ask(wallClock{}.Now(), &redis.Ask{Do: redis.Look, Policy: l.policy, ID: key, Limits: l.all, Costs: make([]int64, len(l.all))})
	if err != nil {
		t.Fatal(err)
	}
	return r.Decision.Remaining
}

// settled checks that nothing is open, after some time.
func settled(t *testing.T, c *Limiter) {
	t.Helper()
	time.Sleep(3 * time.Second)
	if st, open := c.Stats(), c.OpenRequests(); !c.IsIdle() || st.Uncharged != 0 || open != 0 {
		t.Errorf("idle: %v, %d requests open, %+v", c.IsIdle(), open, st)
	}
}

func TestDenialsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		l := limitsOf(policy.Strictness{}, perYear(10, 1))
		if res := decide(t, c, l, request(8)); !res.Allowed || res.Remaining != 2 || res.By != ByStore {
			t.Errorf("%+v", res)
		}
		first := decide(t, c, l, request(3))
		s.calls()
		time.Sleep(400 * time.Millisecond)
		res := decide(t, c, l, request(3))
		if res.Allowed || res.By != ByDenial || res.Remaining != 2 || first.RetryAfter-res.RetryAfter != 400*time.Millisecond || s.calls() != 0 {
			t.Errorf("%+v after %+v", res, first)
		}
		for name, r := range map[string]*Request{
			"costs less":         request(2),
			"costs more":         request(4),
			"can never fit":      request(11),
			"is a refund":        {ID: key, Cost: 3, Refund: true},
			"is for another key": {ID: bucket.ID{Hi: 9}, Cost: 3},
			"has several costs":  {ID: key, Cost: 3, Costs: []int64{3}},
		} {
			if c.Cached(l, r, &res) {
				t.Errorf("a request that %s is decided without the store: %+v", name, res)
			}
		}
		if c.Cached(limitsOf(policy.Strictness{}, perYear(10, 1)), request(3), &res) {
			t.Error("a denial by other limits is repeated")
		}
		if !c.Cached(NewLimits("api", l.all, policy.Strictness{}), request(3), &res) {
			t.Error("a denial is forgotten when policies are replaced by equal ones")
		}
		time.Sleep(600 * time.Millisecond)
		if c.Cached(l, request(3), &res) {
			t.Error("a denial is repeated for more than a second")
		}
	})
}

func TestDenialsAreBounded(t *testing.T) {
	var ds denials
	l := limitsOf(policy.Strictness{}, perYear(10, 1))
	for i := range uint64(3 * maxDenials) {
		ds.add(l, bucket.ID{Hi: key.Hi, Lo: i}, 1, nil, bucket.Instant(i), bucket.Decision{RetryAfter: time.Hour}, 0)
	}
	if n := len(ds.Shard(key).ByID); n != maxDenials {
		t.Errorf("%d denials in a shard, want %d", n, maxDenials)
	}
}

// TestChargedOnce: a request that a fallback has admitted counts once, whatever has become of its take.
func TestChargedOnce(t *testing.T) {
	for name, f := range map[string]fault{"not done": refuses, "done, and the answer lost": losesAnswers, "done after the charge": slow} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, s := run(t)
				l := limitsOf(policy.Strictness{}, perYear(100, 1))
				s.set(f)
				for range 3 {
					begun := time.Now()
					c.Charge(unanswered(t, c, l, request(5)), []int64{5})
					if took := time.Since(begun); took > 8*time.Millisecond {
						t.Errorf("it waited for %v", took)
					}
				}
				if st := c.Stats(); st.Uncharged != 1 || c.IsIdle() {
					t.Errorf("%+v", st)
				}
				time.Sleep(5 * time.Second) // charges are lost as well
				s.set(works)
				settled(t, c)
				for i := range s.late {
					if a := &s.late[i]; a.Do == redis.Take {
						if _, err := s.memory.Ask(wallClock{}.Now(), a); !errors.Is(err, redis.ErrDone) {
							t.Errorf("a late take: %v", err)
						}
					}
				}
				if left := remaining(t, s, l); left != 85 {
					t.Errorf("%d are left of 100 after 3 requests of 5", left)
				}
			})
		})
	}
}

// TestDropped: a request that no fallback has admitted is not charged.
func TestDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		l := limitsOf(policy.Strictness{}, perYear(100, 1))
		s.set(slow)
		lost := unanswered(t, c, l, request(5))
		if open := c.OpenRequests(); open != 1 {
			t.Errorf("%d requests open, want 1", open)
		}
		c.Drop(lost)
		c.Drop(nil)
		s.set(works)
		settled(t, c)
		if left := remaining(t, s, l); left != 100 {
			t.Errorf("%d are left, want 100", left)
		}
		ctx, cancel := context.WithCancel(t.Context())
		s.set(slow)
		time.AfterFunc(time.Millisecond, cancel)
		_, err := c.Decide(ctx, l, request(5))
		s.set(works)
		settled(t, c)
		if !errors.Is(err, context.Canceled) || c.OpenRequests() != 0 {
			t.Errorf("%v, %d open", err, c.OpenRequests())
		}
		impatient := request(5)
		impatient.Timeout = 0
		if s.calls(); unanswered(t, c, l, impatient) == nil || s.calls() != 0 {
			t.Error("the store is asked though there is no time")
		}
	})
}

// A dropped request is refunded once, although the store applies its cancellation many times.
func TestDroppedAfterItWasApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		l := limitsOf(policy.Strictness{}, perYear(100, 1))
		decide(t, c, l, request(40))
		s.set(losesAnswers)
		for _, cost := range []int64{5, 50, 50} { // the last does not fit
			c.Drop(unanswered(t, c, l, request(cost)))
		}
		time.Sleep(10 * time.Second)
		s.set(works)
		time.Sleep(2 * time.Second)
		settled(t, c)
		if left := remaining(t, s, l); left != 60 || c.Lost() != 0 {
			t.Errorf("%d are left and %d lost, want 60 and 0", left, c.Lost())
		}
	})
}

// TestChargedByNewLimits: usage counts by the limits that there are when it is charged.
func TestChargedByNewLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		old := limitsOf(policy.Strictness{}, perYear(100, 1), perYear(50, 2))
		l := limitsOf(policy.Strictness{}, perYear(1000, 3), perYear(50, 2))
		for _, f := range []fault{refuses, losesAnswers} {
			s.set(f)
			c.Charge(unanswered(t, c, old, request(7)), []int64{7, 7})
		}
		c.Charge(unanswered(t, c, l, request(1)), []int64{1, 1})
		s.set(works)
		decide(t, c, l, request(1)) // the store has the new limits
		settled(t, c)
		if left := remaining(t, s, l); left != 50-7-7-1-1 {
			t.Errorf("%d are left of 50", left)
		}
	})
}

// TestBacklogIsBounded: what is too much is not charged, or charged in a sum.
func TestBacklogIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		l := limitsOf(policy.Strictness{}, perYear(10_000, 1))
		s.set(slow)
		for range maxUnanswered + 10 {
			c.Charge(&Unanswered{limits: l, shard: shard{key, l.all}, costs: []int64{1}, number: c.requests.begin(key).Number}, []int64{1})
		}
		if open := c.OpenRequests() - int(c.cancellations.pending.Load()); open != maxUnanswered {
			t.Errorf("%d requests open, want %d", open, maxUnanswered)
		}
		c.backlog.groups.Add(arrears.MaxRates)
		c.Charge(&Unanswered{limits: l, shard: shard{bucket.ID{Hi: 1}, l.all}}, []int64{1})
		c.backlog.groups.Add(-arrears.MaxRates)
		if st := c.Stats(); st.Dropped != 1 || st.Uncharged != 1 {
			t.Errorf("%+v, want 1 dropped", st)
		}
		s.set(works)
		settled(t, c)
		if left := remaining(t, s, l); left != 10_000-maxUnanswered-10 {
			t.Errorf("%d are left", left)
		}
	})
}

func TestPrefetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		l := limitsOf(policy.Strictness{Prefetch: 50}, perYear(120, 1))
		ask := func(cost int64) Result {
			r := request(cost)
			r.MayPrefetch = true
			return decide(t, c, l, r)
		}
		var callers sync.WaitGroup
		for range 20 { // one of them fetches, and the others wait
			callers.Go(func() {
				if res := ask(2); !res.Allowed || res.By != ByStore && res.By != ByPrefetched {
					t.Errorf("%+v", res)
				}
			})
		}
		callers.Wait()
		if n := s.calls(); n != 1 {
			t.Errorf("the store was asked %d times, want once", n)
		}
		if res := ask(1); res.By != ByPrefetched || res.Remaining != 120-41 {
			t.Errorf("%+v", res)
		}
		if left := remaining(t, s, l); left != 70 {
			t.Errorf("the store has %d, want 70", left)
		}
		time.Sleep(time.Second)
		if left := remaining(t, s, l); left != 79 {
			t.Errorf("the store has %d when the rest is back, want 79", left)
		}
		ask(1)
		c.ReturnPrefetched()
		settled(t, c)
		if left := remaining(t, s, l); left != 78 {
			t.Errorf("the store has %d after all was returned, want 78", left)
		}
		s.calls()
		if res := decide(t, c, l, request(1)); res.By != ByStore || remaining(t, s, l) != 77 {
			t.Errorf("%+v: it prefetches for a node that leaves", res)
		}
		if res := ask(78); res.Allowed {
			t.Errorf("%+v", res)
		}
		window := limitsOf(policy.Strictness{Prefetch: 50}, bucket.Limit{Algorithm: bucket.FixedWindow, Count: 9, Per: time.Hour, Burst: 9, Tag: 1})
		if _, err := c.Decide(t.Context(), window, &Request{ID: key, Cost: 1, Refund: true, Timeout: time.Second}); !errors.Is(err, policy.ErrInvalid) {
			t.Errorf("a refund of prefetched windows: %v", err)
		}
	})
}

// TestHolds: what was taken for a request and not used comes back, once.
func TestHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		l := limitsOf(policy.Strictness{}, perYear(100, 1))
		r := request(10)
		r.Hold = 300 * time.Millisecond
		used, unused := decide(t, c, l, r), decide(t, c, l, r)
		if used.Hold == nil || unused.Hold.Until != (wallClock{}).Now()+bucket.Instant(r.Hold) {
			t.Fatalf("%+v, %+v", used, unused)
		}
		c.Return(unused.Hold)
		settled(t, c)
		if left := remaining(t, s, l); left != 90 {
			t.Errorf("%d are left, want 90", left)
		}
		s.set(slow)
		for range 2 * maxReturns { // it does not block
			c.Return(used.Hold)
		}
		if waiting := c.returns.pending.Load(); waiting > maxReturns+returnWorkers {
			t.Errorf("%d wait to be returned", waiting)
		}
		s.set(works)
	})
}

// TestShards: the shards of a key admit all of a limit together, and a look adds them up.
func TestShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		l := limitsOf(policy.Strictness{Shards: 4}, perYear(42, 1))
		if res := decide(t, c, l, &Request{ID: key, Look: true, Timeout: time.Second}); !res.Allowed || res.Remaining != 42 {
			t.Errorf("%+v", res)
		}
		for i := range 42 {
			if res := decide(t, c, l, request(1)); !res.Allowed {
				t.Fatalf("request %d: %+v", i, res)
			}
		}
		if res := decide(t, c, l, request(1)); res.Allowed || res.Never() {
			t.Errorf("%+v", res)
		}
		s.calls()
		if res := decide(t, c, l, request(1)); res.Allowed || res.By != ByDenial || s.calls() != 0 {
			t.Errorf("%+v", res)
		}
		if res := decide(t, c, l, request(12)); !res.Never() || s.calls() != 1 {
			t.Errorf("more than a shard ever has: %+v", res)
		}
	})
}

func TestRequestNumbers(t *testing.T) {
	rs := requests{client: "n1"}
	other := bucket.ID{Hi: 7}
	for i, want := range []redis.Op{{Asker: "n1", Number: 1, Floor: 0}, {Asker: "n1", Number: 2, Floor: 0}, {Asker: "n1", Number: 3, Floor: 0}} {
		if got := rs.begin(key); got != want {
			t.Errorf("request %d: %+v, want %+v", i, got, want)
		}
	}
	if got, want := rs.begin(other), (redis.Op{Asker: "n1", Number: 4, Floor: 3}); got != want {
		t.Errorf("of another group: %+v, want %+v", got, want)
	}
	rs.end(key, 2)
	rs.end(key, 1)
	if got, want := rs.retry(key, 3), (redis.Op{Asker: "n1", Number: 3, Floor: 2}); got != want {
		t.Errorf("again: %+v, want %+v", got, want)
	}
	rs.end(key, 3)
	rs.end(key, 3)
	if n := len(rs.open.Shard(key).ByID); n != 0 {
		t.Errorf("%d groups with open requests, want none", n)
	}
}

func TestLargeBacklogIsSampledWhileStoreIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		l := limitsOf(policy.Strictness{}, perYear(10, 1))
		s.set(refuses)
		for i := range uint64(3 * maxFailures) {
			c.ChargeLater(l, bucket.ID{Hi: 1, Lo: i}, []int64{1})
		}
		time.Sleep(chargeInterval * 3 / 2)
		if calls := s.calls(); calls != maxFailures {
			t.Errorf("%d calls in one round, want %d", calls, maxFailures)
		}
		s.set(works)
		time.Sleep(chargeInterval)
		if left := c.Uncharged(); left != 0 {
			t.Errorf("%d groups are left after one round with a working store", left)
		}
	})
}

func TestWorkWakesTheLoops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := run(t)
		l := limitsOf(policy.Strictness{Prefetch: 10}, perYear(100, 1))
		wantAfter := func(work string, wait time.Duration, want int64) {
			t.Helper()
			time.Sleep(wait)
			synctest.Wait()
			if left := remaining(t, s, l); left != want {
				t.Errorf("%v after %s: %d are left, want %d", wait, work, left, want)
			}
			settled(t, c)
		}
		time.Sleep(5*time.Second + time.Millisecond)
		c.ChargeLater(l, key, []int64{5})
		wantAfter("a charge", chargeInterval, 95)

		s.set(losesAnswers)
		lost := unanswered(t, c, l, request(5))
		s.set(works)
		c.Drop(lost)
		wantAfter("a cancellation", chargeInterval, 95)

		r := request(1)
		r.MayPrefetch = true
		decide(t, c, l, r)
		wantAfter("a prefetch", prefetchSpendTime+prefetchSweepInterval, 94)
	})
}
