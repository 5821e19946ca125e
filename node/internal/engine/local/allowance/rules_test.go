package allowance

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/table"
)

// granted asks for an allowance, and returns its size.
func (w *world) granted(h *holder) (tokens uint8) {
	w.check(h)
	h.end(false)
	w.exchange(h)
	if e := h.entries[key]; e != nil {
		return e.left
	}
	return 0
}

func TestBudget(t *testing.T) {
	for _, c := range []struct{ burst, holders, each, all int }{
		{16, 2, 1, 1}, {160, 2, 5, 10}, {600, 2, 16, 32}, {1e6, 4, 16, 64}, {100, 9, 1, 6},
	} {
		w := newWorld(c.holders, []int64{0}, quota(int64(c.burst)))
		each := w.granted(w.holders[0])
		for _, h := range w.holders[1:] {
			w.granted(h)
		}
		if all := w.promise().out; int(each) != c.each || int(all) != c.all {
			t.Errorf("got %d tokens each and %d in all, want %+v", each, all, c)
		}
	}
}

// The floor of a quota applies although a rate of the same key has fewer tokens.
func TestFloor(t *testing.T) {
	rate := bucket.Limit{Count: 1000, Per: time.Second, Burst: 1000, Tag: 1}
	w := newWorld(2, []int64{9000, 0}, quota(10_000), rate)
	lowerTo := func(level int64) {
		w.take(w.level()-level, true)
		w.now += time.Second
	}
	lowerTo(9000 + 6*32)
	if w.granted(w.holders[0]) == 0 {
		t.Fatal("nothing is granted six budgets above the floor")
	}
	lowerTo(9000 + 4*32)
	if w.granted(w.holders[1]) > 0 || w.promise().recalling {
		t.Error("an allowance is granted or recalled four budgets above the floor")
	}
	lowerTo(9000 + 16)
	if !w.promise().recalling || w.take(1, true) == nil {
		t.Error("the owner takes promised tokens above the floor")
	}
	w.exchange(w.holders[0])
	if w.take(1, true) != nil {
		t.Error("the owner still waits after the recall")
	}
}

func TestNothingIsSpentAtTheEndOfAWindow(t *testing.T) {
	w := newWorld(1, []int64{0}, quota(1000))
	h := w.holders[0]
	for _, c := range []struct {
		at     time.Duration
		admits bool
	}{{time.Hour - 2*term, true}, {time.Hour - term, false}, {time.Hour, true}} {
		w.now = c.at
		w.granted(h)
		d := w.check(h)
		h.end(false)
		if d.Allowed != c.admits || (d.Allowed && (w.now+d.ResetAfter)%time.Hour != 0) {
			t.Errorf("at %v: %+v", c.at, d)
		}
	}
}

// A holder assumes that the bucket refills, while other nodes keep it at the same level.
func TestLevelIsCorrected(t *testing.T) {
	w := newWorld(1, []int64{0}, bucket.Limit{Count: 10, Per: time.Second, Burst: 600})
	h := w.holders[0]
	w.take(300, true)
	w.granted(h)
	for range 20 {
		w.now += time.Second
		w.take(10, true)
	}
	h.want(bucket.ID{Hi: 3}, w.terms, w.Now())
	w.exchange(h)
	if d := w.check(h); !d.Allowed || d.Remaining != 299 {
		t.Errorf("got %+v, want 299 remaining", d)
	}
}

func FuzzDecode(f *testing.F) {
	w := newWorld(1, []int64{0}, quota(1000))
	h := w.holders[0]
	w.granted(h)
	f.Add(h.report)
	f.Add(h.session.reply)
	f.Fuzz(func(t *testing.T, b []byte) {
		limits := table.NewLimits(maxTerms)
		q, _ := decodeReport(b, limits)
		q.release()
		if limits.Len() > 0 {
			t.Error("limits stay pinned")
		}
		if r, err := decodeReply(b, 1); err == nil && len(r.encode()) > len(b) {
			t.Errorf("%+v is longer than what it was decoded from", r)
		}
	})
}

func TestRequestsOutlastTheFirstReport(t *testing.T) {
	w := newWorld(1, []int64{0}, quota(1000))
	h := w.holders[0]
	h.epoch = 0
	if w.granted(h) > 0 {
		t.Error("the first report is granted an allowance")
	}
	w.exchange(h)
	if !w.check(h).Allowed {
		t.Error("the second report is granted none")
	}
}

// A holder that has not reported lately may have missed a request that is a second old.
func TestStaleLevelIsNotUsed(t *testing.T) {
	w := newWorld(2, []int64{0}, quota(1000))
	first, second := w.holders[0], w.holders[1]
	w.granted(first)
	spent, _, held := first.take(key, w.terms, 5, w.Now())
	held.End(true)
	w.now += reportInterval
	w.granted(second)
	w.exchange(first)
	w.now += time.Second - reportInterval
	if d := w.check(second); d.Allowed && d.Remaining > spent.Remaining {
		t.Errorf("remaining rises from %d to %d", spent.Remaining, d.Remaining)
	}
}

func TestAwaitedRecallGoesFirst(t *testing.T) {
	for name, returnAll := range map[string]func(*world, []bucket.ID){
		"the holder stops": func(w *world, ids []bucket.ID) {
			w.holders[0].giveUpIf(func(e *entry) bool { return e.id != key })
			w.holders[0].giveUpIf(func(*entry) bool { return true })
		},
		"the owner stops": func(w *world, ids []bucket.ID) {
			for _, id := range ids {
				w.owner.recall(id, w.owner.parts[0].promises[id])
			}
		},
	} {
		w := newWorld(1, []int64{0}, quota(1000))
		h := w.holders[0]
		w.owner.maxShares = 3 * maxItems
		var ids []bucket.ID
		for i := range uint64(2 * maxItems) {
			ids = append(ids, bucket.ID{Hi: 2 + i, Lo: 3 + i})
			h.want(ids[i], w.terms, w.Now())
			w.exchange(h)
		}
		w.granted(h)
		returnAll(w, append(ids, key))
		h.notified = false // of other keys
		if w.take(995, true) == nil {
			t.Fatalf("%s: the check does not wait", name)
		}
		w.exchange(h)
		if objection := w.take(995, false); objection != nil {
			t.Errorf("%s: after one report, got %+v", name, objection)
		}
		for range len(ids) / maxReturns {
			w.exchange(h)
		}
		if left := w.owner.shares.Load(); left > 0 {
			t.Errorf("%s: %d allowances are not returned", name, left)
		}
	}
}

// A holder that has been idle loses only what is recalled, however many keys that are and even if no notice arrives.
func TestRecallInLull(t *testing.T) {
	for _, recalled := range []uint64{1, maxItems, maxItems + 1} {
		w := newWorld(1, []int64{0}, quota(1000))
		h := w.holders[0]
		w.owner.maxShares = 2 * maxItems
		var ids []bucket.ID
		for i := range recalled {
			ids = append(ids, bucket.ID{Hi: 2 + i, Lo: 3 + i})
			h.want(ids[i], w.terms, w.Now())
			w.exchange(h)
		}
		w.granted(h)
		w.now += 3 * writeOffAfter
		for _, id := range ids {
			w.owner.recall(id, w.owner.parts[0].promises[id])
		}
		w.owner.supervise()
		if left := w.owner.shares.Load(); left != 1 {
			t.Fatalf("%d recalled: %d allowances are left, want 1", recalled, left)
		}
		h.notified = false
		for reports := 0; !w.check(h).Allowed; reports++ {
			if reports > 2 {
				t.Fatalf("%d recalled: the other allowance is lost", recalled)
			}
			w.exchange(h)
		}
		for _, id := range ids {
			if d, _, _ := h.take(id, w.terms, 1, w.Now()); d.Allowed {
				t.Fatalf("%d recalled: the holder spends one that is written off", recalled)
			}
		}
	}
}

func TestHolderThatIgnoresRecallLosesAll(t *testing.T) {
	w := newWorld(1, []int64{0}, quota(1000))
	w.holders[0].want(bucket.ID{Hi: 3}, w.terms, w.Now())
	w.granted(w.holders[0])
	w.now += 3 * writeOffAfter
	w.take(1000, true)
	for _, want := range []int64{1, 0} {
		w.owner.supervise()
		if left := w.owner.shares.Load(); left != want {
			t.Errorf("%d allowances are left, want %d", left, want)
		}
		w.now += writeOffAfter + 1
	}
}

// Traffic returns just after the owner has closed its scope for lack of use.
func TestUnusedScopeReopensAtOnce(t *testing.T) {
	w := newWorld(0, []int64{0}, bucket.Limit{Count: 100, Per: time.Minute, Burst: 100, Tag: 1})
	r := &w.owner.standing
	r.want(w.terms, 0)
	r.openScopes(r.review(time.Second, true))
	now := closedFor + time.Second
	r.review(now, true)
	r.want(w.terms, now)
	if opening := r.review(now+time.Second, true); len(opening) != 1 {
		t.Error("the scope stays closed")
	}
}

func TestNewThresholdEndsAnAllowance(t *testing.T) {
	w := newWorld(1, []int64{0}, quota(1000))
	h := w.holders[0]
	w.granted(h)
	w.terms.Floors = []int64{999}
	if w.check(h).Allowed || w.granted(h) > 0 || w.promise() != nil {
		t.Error("the allowance is still in use")
	}
}
