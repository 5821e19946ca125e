package triage

import (
	"errors"
	"slices"
	"strconv"
	"testing"

	"github.com/drossel-dev/drossel/node/meter"
)

func TestEventBeyondMaxSuspectsIsRetried(t *testing.T) {
	s := State{suspects: make(map[string]suspect)}
	for i := range maxSuspects {
		s.suspects[strconv.Itoa(i)] = suspect{}
	}
	send := func(a Answer) ([]meter.Refusal, error) {
		return s.Send(nil, []meter.Event{{ID: "new"}}, 3, func(r *Round, events []meter.Event) { r.Record(events[0], a) })
	}
	for range 2 * maxStrikes {
		_, err := send(Answer{Kind: Failed, Err: errors.New("status 500")})
		p, ok := errors.AsType[*meter.PartialError](err)
		if !ok || len(p.Delivered)+len(p.Refused) > 0 || len(s.suspects) > maxSuspects {
			t.Fatalf("%#v, with %d suspects", err, len(s.suspects))
		}
	}
	if refused, err := send(Answer{Kind: Accepted}); err != nil || len(refused) > 0 {
		t.Errorf("after the receiver has recovered: %v, %v", refused, err)
	}
}

// The receiver times out on large batches, and does not know the subject of one event.
func TestPostponedBatchesShrink(t *testing.T) {
	var s State
	var events []meter.Event
	for i := range meter.MaxSend {
		events = append(events, meter.Event{ID: strconv.Itoa(i)})
	}
	accepted := 0
	post := func(batch []meter.Event) (map[int]Answer, *Answer) {
		switch {
		case len(batch) > 10:
			return nil, &Answer{Kind: KindOf(504), Err: errors.New("status 504")}
		case slices.ContainsFunc(batch, func(e meter.Event) bool { return e.ID == "7" }):
			return nil, &Answer{Kind: KindOf(404), Err: errors.New("status 404")}
		}
		accepted += len(batch)
		return nil, &Answer{Kind: Accepted}
	}
	for range 3 * maxStrikes {
		_, err := s.Batches(nil, events, post)
		if p, ok := errors.AsType[*meter.PartialError](err); !ok || len(p.Refused) > 0 {
			t.Fatalf("got %#v, want one event to wait", err)
		}
	}
	if accepted != len(events)-1 {
		t.Errorf("%d of %d events were accepted, want all but one", accepted, len(events))
	}
}

// A rejection arrives after the acceptance of a concurrent request. Only a second try shows who is at fault.
func TestOvertakenRejectionIsRetried(t *testing.T) {
	rejected := Answer{Kind: Invalid, Err: errors.New("status 400")}
	for wantRefused, second := range []Answer{{Kind: Accepted}, rejected} {
		var s State
		refused, err := s.Send(nil, []meter.Event{{ID: "slow"}, {ID: "fast"}}, 3, func(r *Round, events []meter.Event) {
			r.Try(events[0], func() Answer {
				if len(events) == 1 {
					return second
				}
				r.Record(events[1], Answer{Kind: Accepted})
				return rejected
			})
		})
		if err != nil || len(refused) != wantRefused {
			t.Errorf("second answer %v: refused %v, %v", second, refused, err)
		}
	}
}
