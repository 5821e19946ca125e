package triage

import (
	"cmp"
	"slices"

	"github.com/drossel-dev/drossel/node/meter"
)

// A Post sends one batch. each has the receiver's answers for single events, by index, and rest is
// its answer for all other events. If rest is nil, the other events must be resent, and each is not
// empty.
type Post func(batch []meter.Event) (each map[int]Answer, rest *Answer)

// maxBatchFailures limits the load on a failing receiver to a few requests per attempt.
const maxBatchFailures = 3

// Batches is like Send, for a receiver that accepts several events per request. A batch that is
// rejected as a whole is halved until it is small enough or its invalid event is isolated. The size
// grows again with each success, and carries over to the next call, so that a rate limit cannot
// undo the search.
func (s *State) Batches(sink meter.Sink, events []meter.Event, post Post) ([]meter.Refusal, error) {
	s.batchSize = cmp.Or(s.batchSize, meter.MaxSend)
	return s.Send(sink, events, maxBatchFailures, func(r *Round, queue []meter.Event) {
		for len(queue) > 0 && !r.Stopped() {
			n := min(s.batchSize, len(queue))
			each, rest := post(queue[:n])
			var retry []meter.Event
			for i, e := range queue[:n] {
				if a, ok := each[i]; ok {
					r.Record(e, a)
				} else if rest != nil && (rest.Kind == Accepted || n == 1) {
					r.Record(e, *rest)
				} else {
					retry = append(retry, e)
				}
			}
			switch {
			case rest == nil:
			case rest.Kind == Accepted:
				s.batchSize = min(s.batchSize+s.batchSize/4+1, meter.MaxSend)
			case n > 1:
				if rest.Kind == Invalid || rest.Kind == Failed || rest.Kind == Postponed {
					s.batchSize = n / 2
				}
				r.failBatch(*rest)
			}
			queue = slices.Concat(retry, queue[n:])
		}
	})
}

func (r *Round) failBatch(a Answer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fail(a, a.Kind != Invalid)
}
