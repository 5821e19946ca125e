package llm_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/llm"
)

type tokens = map[string]int64

// ledger is a Limiter in memory that keeps the rules of reservations: what is held gives itself back at its end, of what has begun the estimate counts, and
// what is settled is final. Its limits count each unit in all, and nothing comes back.
type ledger struct {
	mu       sync.Mutex
	limits   tokens
	estimate int64 // of each unit
	taken    tokens
	entries  map[string]*entry
	requests map[string]string // ids by those of requests
	asked    []policy.ReserveRequest
	begun    int
	extended int
	err      error         // of all that is asked
	slow     chan struct{} // if not nil, Settle waits for it
	turn     time.Duration
	lost     chan struct{} // of all reservations

	retryAfter time.Duration // of a denial; 0 means 1.5 s
}

type state int

const (
	held state = iota
	begun
	settled
)

type entry struct {
	state  state
	booked tokens
}

func newLedger(limit, estimate int64) *ledger {
	return &ledger{
		limits: tokens{llm.InputTokens: limit, llm.OutputTokens: limit}, estimate: estimate, taken: tokens{},
		entries: map[string]*entry{}, requests: map[string]string{},
	}
}

func (l *ledger) decision(allowed bool) policy.Decision {
	return policy.Decision{Allowed: allowed, DecidedBy: policy.Owner, LimitName: "tokens", Unit: llm.OutputTokens, Limit: 100, RetryAfter: l.turn}
}

func (l *ledger) Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil || ctx.Err() != nil {
		return policy.Reservation{}, errors.Join(l.err, ctx.Err())
	}
	l.asked = append(l.asked, r)
	for _, unit := range slices.AppendSeq(slices.Collect(maps.Keys(r.Costs)), maps.Keys(r.Known)) {
		if _, counts := l.limits[unit]; !counts {
			return policy.Reservation{}, fmt.Errorf("no limit counts unit %s: %w", unit, errors.Join(policy.ErrInvalid, policy.ErrMismatch))
		}
	}
	if id, again := l.requests[r.ID]; again && r.ID != "" {
		if l.entries[id].state == settled {
			return policy.Reservation{Decision: l.decision(false)}, nil
		}
		return policy.Reservation{Decision: l.decision(true), ID: id, Costs: l.entries[id].booked}, nil
	}
	booked := tokens{}
	for unit, limit := range l.limits {
		booked[unit] = l.estimate
		if hint, ok := r.Costs[unit]; ok {
			booked[unit] = min(hint, l.estimate)
		}
		if known, ok := r.Known[unit]; ok {
			booked[unit] = known
		}
		if l.taken[unit]+booked[unit] > limit {
			d := l.decision(false)
			d.RetryAfter = cmp.Or(l.retryAfter, 1500*time.Millisecond)
			return policy.Reservation{Decision: d}, nil
		}
	}
	id := fmt.Sprint("r", len(l.entries))
	l.entries[id] = &entry{booked: tokens{}}
	l.requests[r.ID] = id
	l.book(l.entries[id], booked)
	return policy.Reservation{Decision: l.decision(true), ID: id, Costs: booked, Lost: l.lost}, nil
}

// book has so much counted for an entry, and not what was before.
func (l *ledger) book(e *entry, used tokens) {
	for unit := range l.limits {
		if n, said := used[unit]; said {
			l.taken[unit] += n - e.booked[unit]
			e.booked[unit] = n
		}
	}
}

func (l *ledger) on(ctx context.Context, id string, do func(*entry)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil || ctx.Err() != nil {
		return errors.Join(l.err, ctx.Err())
	}
	if e := l.entries[id]; e.state != settled {
		do(e)
	}
	return nil
}

func (l *ledger) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	err := l.on(ctx, id, func(e *entry) { e.state = begun; l.begun++ })
	return policy.Reservation{Decision: l.decision(true), ID: id}, err
}

func (l *ledger) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	err := l.on(ctx, id, func(e *entry) { l.book(e, to); l.extended++ })
	return policy.Reservation{Decision: l.decision(true), ID: id}, err
}

func (l *ledger) Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error) {
	if l.slow != nil {
		<-l.slow
	}
	repeated := true
	err := l.on(ctx, id, func(e *entry) { l.book(e, used); e.state, repeated = settled, false })
	return policy.Settlement{Repeated: repeated}, err
}

func (l *ledger) Cancel(ctx context.Context, id string) error {
	return l.on(ctx, id, func(e *entry) {
		l.book(e, tokens{llm.InputTokens: 0, llm.OutputTokens: 0})
		e.state = settled
	})
}

// expire ends all reservations, as time does.
func (l *ledger) expire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.state == held {
			l.book(e, tokens{llm.InputTokens: 0, llm.OutputTokens: 0})
		}
		e.state = settled
	}
}

// counts returns what counts for all that was reserved.
func (l *ledger) counts() tokens {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.taken)
}

// fail has all questions fail.
func (l *ledger) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
}
