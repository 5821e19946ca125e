package triage

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
)

// Kind classifies a receiver's answer.
type Kind int

// The kinds of answers.
const (
	Unavailable Kind = iota // nothing would be accepted now
	Accepted                // also if the receiver had the events already
	Invalid                 // the content is rejected, or too large
	Failed                  // an error that the content may have caused, such as status 500
	Busy                    // these events must wait, but others may be accepted
	Postponed               // as Failed, but it may pass for any length of time, so it never refuses an event
)

// Answer is a receiver's answer about one or more events.
type Answer struct {
	Kind       Kind
	Err        error // nil only if Kind is Accepted
	RetryAfter time.Duration
}

const (
	// maxStrikes is how often an event may fail on its own, each time after others were accepted,
	// before it is refused. It is high because an unreliable receiver fails on valid events too.
	maxStrikes = 10
	// maxSuspects bounds memory use. Further events wait until there is room.
	maxSuspects = 1 << 16
)

// State is what a sink remembers between calls of Send. The zero value is ready for use.
type State struct {
	accepted  uint64                    // number of accepted events
	suspects  map[string]suspect        // by ID
	settled   map[string]*meter.Refusal // outcomes of the last Send if it failed, by ID; nil means accepted
	batchSize int                       // see Batches; 0 means meter.MaxSend
}

// A suspect is an event that the receiver has rejected, and that may be invalid.
type suspect struct {
	accepted       uint64 // a rejection is a strike once State.accepted is above this
	tries, strikes int
}

// Round is one call of Send. Its methods are safe for concurrent use.
type Round struct {
	state           *State
	maxFailures     int
	acceptedAtStart uint64 // State.accepted when the round began

	mu       sync.Mutex
	failures int // failures since the last progress
	stopped  bool
	failure  meter.PartialError
}

// Send implements meter.Sink.Send on behalf of sink. try sends the given events and records the
// answers in the round. The round stops after maxFailures consecutive answers without progress.
func (s *State) Send(
	sink meter.Sink, events []meter.Event, maxFailures int, try func(*Round, []meter.Event),
) ([]meter.Refusal, error) {
	if s.suspects == nil {
		s.suspects = make(map[string]suspect)
	}
	// A caller that ignores PartialError passes the same events again.
	prev := s.settled
	s.settled = make(map[string]*meter.Refusal, len(events))
	for _, e := range events {
		if refusal, ok := prev[e.ID]; ok {
			s.settled[e.ID] = refusal
		}
	}
	r := &Round{state: s, maxFailures: maxFailures, acceptedAtStart: s.accepted}
	r.failure = meter.PartialError{Sink: sink, Blame: meter.BlameEvents}
	pending := s.unsettled(events)
	slices.SortStableFunc(pending, func(a, b meter.Event) int {
		return s.suspects[a.ID].tries - s.suspects[b.ID].tries
	})
	try(r, pending)
	// Retry the suspects that were rejected before other events were accepted: the receiver may
	// have recovered in between.
	retry := slices.DeleteFunc(s.unsettled(events), func(e meter.Event) bool {
		sus, ok := s.suspects[e.ID]
		return !ok || sus.tries == 0 || sus.accepted == s.accepted || sus.strikes > 0
	})
	if len(retry) > 0 && !r.stopped {
		try(r, retry)
	}

	p := &r.failure
	for _, e := range events {
		if refusal, ok := s.settled[e.ID]; refusal != nil {
			p.Refused = append(p.Refused, *refusal)
		} else if ok {
			p.Delivered = append(p.Delivered, e.ID)
		} else if _, known := s.suspects[e.ID]; !known && s.accepted > r.acceptedAtStart && len(s.suspects) < maxSuspects {
			// this round's successes make its first rejection a strike
			s.suspects[e.ID] = suspect{accepted: r.acceptedAtStart}
		}
	}
	if len(p.Delivered)+len(p.Refused) == len(events) {
		s.settled = nil
		return p.Refused, nil
	}
	p.Err = cmp.Or(p.Err, errors.New("the receiver has not confirmed all events"))
	return nil, p
}

// unsettled returns the events that are neither accepted nor refused.
func (s *State) unsettled(events []meter.Event) []meter.Event {
	return slices.DeleteFunc(slices.Clone(events), func(e meter.Event) bool {
		_, ok := s.settled[e.ID]
		return ok
	})
}

// Stopped reports whether nothing more should be sent in this round.
func (r *Round) Stopped() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopped
}

// Record records an answer that is about e alone. Concurrent requests need Try instead.
func (r *Round) Record(e meter.Event, a Answer) { r.Try(e, func() Answer { return a }) }

// Try calls post, and records its answer about e. Events that are accepted meanwhile prove nothing against e:
// the receiver may have recovered after it rejected e.
func (r *Round) Try(e meter.Event, post func() Answer) Answer {
	r.mu.Lock()
	acceptedBefore := r.state.accepted
	r.mu.Unlock()
	a := post()
	r.record(e, a, acceptedBefore)
	return a
}

func (r *Round) record(e meter.Event, a Answer, acceptedBefore uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.state
	if a.Kind == Unavailable || a.Kind == Busy {
		r.fail(a, true)
		return
	}
	sus, known := s.suspects[e.ID]
	if !known {
		sus.accepted = r.acceptedAtStart
	}
	if acceptedBefore > sus.accepted && a.Kind != Postponed {
		sus.strikes++
	}
	sus.tries++
	sus.accepted = acceptedBefore
	switch {
	case a.Kind == Accepted:
		s.accepted++
		s.settled[e.ID] = nil
	case a.Kind == Invalid && sus.strikes > 0, sus.strikes >= maxStrikes:
		s.settled[e.ID] = &meter.Refusal{Event: e, Reason: a.Err.Error()}
	default:
		if known || len(s.suspects) < maxSuspects {
			s.suspects[e.ID] = sus
		}
		r.fail(a, sus.tries > 1 || a.Kind != Invalid) // every event gets one try, however many are invalid
		return
	}
	delete(s.suspects, e.ID)
	r.failures = 0
}

// fail records an answer that leaves events undelivered. If counted is set, the answer counts
// towards maxFailures. r.mu must be held.
func (r *Round) fail(a Answer, counted bool) {
	if counted {
		r.failures++
	}
	r.stopped = r.stopped || r.failures >= r.maxFailures || a.Kind == Unavailable || a.RetryAfter > 0
	p := &r.failure
	p.RetryAfter = max(p.RetryAfter, a.RetryAfter)
	switch {
	case a.Kind == Unavailable || a.Kind == Busy:
		p.Blame, p.Err = meter.BlameReceiver, a.Err
	case p.Blame == meter.BlameReceiver:
	case a.Kind == Failed || a.Kind == Postponed:
		p.Blame, p.Err = meter.BlameEither, a.Err
	default:
		p.Err = a.Err
	}
}
