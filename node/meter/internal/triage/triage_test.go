package triage

import (
	"errors"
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
