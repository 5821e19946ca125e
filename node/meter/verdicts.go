package meter

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// A ruling is a claim with its verdict, ready to be recorded.
type ruling struct {
	claim   *pendingClaim // if the verdict is granted, the claim that awaits confirmation
	verdict verdict
	line    []byte // its journal record, if it has one
}

func newRuling(pc *pendingClaim, v verdict) ruling {
	r := ruling{claim: pc, verdict: v}
	switch v {
	case granted:
		r.claim = &pendingClaim{
			Once: pc.Once, Attempt: pc.Attempt, Since: pc.Since, Granted: true, next: time.Now().Add(confirmDelay),
		}
		r.line = encode(record{Waits: r.claim})
		r.claim.line = r.line
	case countsHere:
		r.line = encode(record{Ends: &pc.Number, Uses: pc.Uses})
	case countsElsewhere, claimExpired:
		r.line = encode(record{Ends: &pc.Number})
	}
	return r
}

// arbitrateAll asks the arbiter about all claims concurrently. Each worker starts one more, so that a
// claim that waits delays no other, while those that are answered at once share a few goroutines.
func arbitrateAll(ctx context.Context, a Arbiter, claims []*pendingClaim) []ruling {
	rulings := make([]ruling, len(claims))
	var taken atomic.Int64
	take := func() int { return int(taken.Add(1)) - 1 }
	var workers sync.WaitGroup
	var work func()
	work = func() {
		i := take()
		if i+1 < len(claims) {
			workers.Go(work)
		}
		for ; i < len(claims); i = take() {
			rulings[i] = newRuling(claims[i], claims[i].arbitrate(ctx, a))
		}
	}
	work()
	workers.Wait()
	return rulings
}

// recordRulings journals verdicts in one write, and applies them. A claim whose final verdict cannot
// be written stays pending. m.mu must be held.
func (m *Meter) recordRulings(rulings ...ruling) {
	size := 0
	for _, r := range rulings {
		size += len(r.line)
	}
	lines := make([]byte, 0, size)
	var final []ruling
	for _, r := range rulings {
		switch {
		case r.verdict == granted: // if the write fails, the claim is carried over to the next journal
			lines = append(lines, r.line...)
			m.putClaim(r.claim)
		case r.verdict == undecided, m.pending[r.claim.Number] != r.claim:
		case r.verdict == failed, !m.hasRoom():
			m.backlog.stall()
		default:
			lines = append(lines, r.line...)
			final = append(final, r)
		}
	}
	if len(lines) > 0 && m.writeJournal(lines) != nil {
		m.backlog.stall()
		return
	}
	for _, r := range final {
		m.finishClaim(r.claim, r.verdict)
	}
}

// finishClaim applies a final verdict that is in the journal. m.mu must be held.
func (m *Meter) finishClaim(pc *pendingClaim, v verdict) {
	m.removeClaim(pc.Number)
	switch v {
	case countsHere:
		m.current.add(pc.Uses)
		m.addGap(pc.Lost)
	case claimExpired:
		m.addGap(pc.Uses)
		m.addGap(pc.Lost)
	}
}
