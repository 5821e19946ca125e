package meter

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Once is usage that several nodes may be told of, or one node several times: a request with an ID, or a reservation. Only the first claim of its number counts.
type Once struct {
	// Number is the same wherever the usage is reported.
	Number uint64
	// Uses may be empty: then a claim only keeps others from counting.
	Uses []Use `json:",omitempty"`
	// Window is how long a claim has to be remembered.
	Window time.Duration
	// Delay is how long others may claim the number first. With a delay the Once stands in for a report that may not come, and any later Once of the
	// number at this meter takes its place. If that has a delay too, the larger of the two uses counts.
	Delay time.Duration `json:",omitempty"`
	// Unless is another number. If it is not 0, and somebody has claimed it, the uses do not count.
	Unless uint64 `json:",omitempty"`
	// Lost is an upper bound of usage that cannot be billed. It is reported as a gap if the claim is the first.
	Lost []Use `json:",omitempty"`
	// Reserved has the tokens by unit that a Once with a delay estimates. See Totals.
	Reserved map[string]int64 `json:",omitempty"`
}

// Totals may be implemented by an Arbiter. An estimate that is below the total of some unit then lets
// other nodes claim its number first, because one of them has a larger estimate.
type Totals interface {
	// Total returns the most tokens of a unit that a reservation was extended to, or 0 if that is not known.
	Total(ctx context.Context, number uint64, unit string, window time.Duration) int64
}

// Arbiter decides claims for all nodes. An error says that the answer is not known, and the question is repeated later.
type Arbiter interface {
	// Claim says whether an attempt is the first one for a number within the window. The same attempt gets the same answer again.
	Claim(ctx context.Context, number, attempt uint64, window time.Duration) (first bool, err error)
	// IsClaimed says whether anybody has claimed a number.
	IsClaimed(ctx context.Context, number uint64, window time.Duration) (bool, error)
}

// waiter is a Once that is not decided yet.
type waiter struct {
	Once
	Attempt uint64
	Since   time.Time
	Granted bool `json:",omitempty"` // its claim was the first, and has to be confirmed

	recovered bool      // from the journal of an earlier process
	line      []byte    // its record
	next      time.Time // when the arbiter is asked; Meter.mu guards it
}

const (
	// maxWaiting bounds the waiters, which take about a kilobyte each.
	maxWaiting = 1 << 18
	// lookAgain is how often a waiter with a delay looks whether it is still needed.
	lookAgain = 20 * time.Second
	// confirmAfter is when a claim is repeated. An arbiter may forget what it has granted just before a failure, and grant it to another node.
	confirmAfter = time.Second
	// yieldFor is how long an estimate waits for the claim of a larger one, whose node may be gone.
	yieldFor = 30 * time.Second
	// claimsAtOnce is how many questions the arbiter is asked at the same time.
	claimsAtOnce = 256
)

// Await writes a Once to the journal, and counts it when Resolve has found that it is the first. The error says that it is not in the journal. It is then
// kept in memory, or reported as a gap, unless it is exact.
func (m *Meter) Await(o Once, exact bool) error {
	o.Uses = m.cleanAll(o.Uses)
	w := &waiter{Once: o, Attempt: rand.Uint64(), Since: time.Now()}
	w.line, w.next = encode(record{Waits: w}), w.Since.Add(min(o.Delay, lookAgain))
	m.mu.Lock()
	defer m.mu.Unlock()
	switch was := m.waiting[o.Number]; {
	case was != nil && was.isDue(w.Since): // its claim may be under way
		return nil
	case was == nil && (len(m.waiting) >= maxWaiting || !m.hasRoom()):
		if !exact && o.Delay == 0 {
			m.lose(o.Uses)
			m.lose(o.Lost)
		}
		return ErrFull
	case was != nil && o.Delay > 0 && sumOf(was.Uses) > sumOf(o.Uses): // it comes from an older ID of a reservation
		w.Uses, w.Reserved = was.Uses, was.Reserved
		w.line = encode(record{Waits: w})
	}
	err := m.write(w.line)
	if err != nil && exact {
		return err
	}
	if m.waiting[o.Number] = w; o.Delay == 0 {
		m.fresh = append(m.fresh, w)
	}
	m.resolveSoon.Send()
	return err
}

// sumOf orders the estimates of one reservation, whose amounts only grow.
func sumOf(uses []Use) (sum float64) {
	for _, u := range uses {
		sum += float64(u.Amount)
	}
	return sum
}

func (w *waiter) isDue(now time.Time) bool {
	return w.Granted || w.Delay == 0 || now.Sub(w.Since) >= w.Delay
}

// IsResolved says that all claims are made that could be made now.
func (m *Meter) IsResolved() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	for _, w := range m.waiting {
		if w.isDue(now) && !w.Granted {
			return false
		}
	}
	return true
}

// Resolve has an arbiter decide what Await was given, until ctx ends. A node calls it; only one call may run at a time.
func (m *Meter) Resolve(ctx context.Context, a Arbiter) {
	var scanned time.Time
	for ctx.Err() == nil {
		all := time.Since(scanned) >= time.Second
		if all {
			scanned = time.Now()
		}
		due, more := m.toAsk(all)
		for some := range slices.Chunk(due, claimsAtOnce) {
			var asking sync.WaitGroup
			for _, w := range some {
				asking.Go(func() { m.resolve(ctx, a, w) })
			}
			asking.Wait()
		}
		var again <-chan time.Time
		if more {
			again = time.After(time.Second - time.Since(scanned))
		}
		select {
		case <-ctx.Done():
		case <-m.resolveSoon:
		case <-again:
		}
	}
}

// toAsk returns the waiters that have just come, or all whose turn it is. more says that there are any waiters.
func (m *Meter) toAsk(all bool) (due []*waiter, more bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if due, m.fresh = m.fresh, nil; all {
		now := time.Now()
		due = due[:0]
		for _, w := range m.waiting {
			if w.isDue(now) && !w.Granted || !now.Before(w.next) {
				if due = append(due, w); !w.Granted {
					w.next = now.Add(lookAgain)
				}
			}
		}
	}
	return due, len(m.waiting) > 0
}

// verdict is what becomes of a waiter.
type verdict uint8

const (
	undecided verdict = iota
	granted
	counts
	countsElsewhere
	unknowable // a claim of another node would be forgotten by now
)

func (w *waiter) ask(ctx context.Context, a Arbiter) verdict {
	due := w.isDue(time.Now())
	if other := w.Unless; other != 0 && !w.Granted || !due {
		if !due {
			other = w.Number
		}
		switch claimed, err := a.IsClaimed(ctx, other, w.Window); {
		case err == nil && claimed:
			return countsElsewhere
		case err != nil || !due:
			return undecided
		}
	}
	if w.yields(ctx, a) {
		return undecided
	}
	switch first, err := a.Claim(ctx, w.Number, w.Attempt, w.Window); {
	case err != nil:
		return undecided
	case w.Granted && (first || w.recovered): // after a restart the arbiter may know the claim, but not whose it is
		return counts
	case !first:
		return countsElsewhere
	case w.Delay > 0 && time.Since(w.Since) > w.Window:
		return unknowable
	}
	return granted
}

// yields reports whether w still waits for the claim of a larger estimate.
func (w *waiter) yields(ctx context.Context, a Arbiter) bool {
	totals, ok := a.(Totals)
	if !ok || w.Granted || time.Since(w.Since) >= w.Delay+yieldFor {
		return false
	}
	for unit, tokens := range w.Reserved {
		if totals.Total(ctx, w.Number, unit, w.Window) > tokens {
			return true
		}
	}
	return false
}

func (m *Meter) resolve(ctx context.Context, a Arbiter, w *waiter) {
	switch v := w.ask(ctx, a); v {
	case undecided:
	case granted:
		next := &waiter{Once: w.Once, Attempt: w.Attempt, Since: w.Since, Granted: true, next: time.Now().Add(confirmAfter)}
		next.line = encode(record{Waits: next})
		m.mu.Lock()
		defer m.mu.Unlock()
		m.write(next.line) // if it fails, the next journal has it
		m.waiting[w.Number] = next
	default:
		m.mu.Lock()
		defer m.mu.Unlock()
		m.end(w, v)
	}
}

// end removes a waiter, unless the journal does not take that. The meter is locked.
func (m *Meter) end(w *waiter, v verdict) {
	r := record{Ends: &w.Number}
	if v == counts {
		r.Uses = w.Uses
	}
	if m.waiting[w.Number] != w || !m.hasRoom() || m.write(encode(r)) != nil {
		return
	}
	delete(m.waiting, w.Number)
	if m.now.add(r.Uses); v == unknowable {
		m.lose(w.Uses)
	}
	if v != countsElsewhere {
		m.lose(w.Lost)
	}
}
