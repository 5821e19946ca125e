package billing

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/meter/internal/triage"
)

type lagoEvent struct {
	ID           string     `json:"transaction_id"`
	Subscription string     `json:"external_subscription_id"`
	Code         string     `json:"code"`
	Time         string     `json:"timestamp"`
	Properties   meter.Data `json:"properties"`
}

func (s *Sink) sendLago(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	return s.state.Batches(s, events, func(batch []meter.Event) (map[int]triage.Answer, *triage.Answer) {
		return s.postLago(ctx, batch)
	})
}

// postLago posts a batch. Lago stores nothing of a batch with duplicate or invalid events, and lists
// these by index: with the errors of each field, or with one text if an expression has failed.
func (s *Sink) postLago(ctx context.Context, events []meter.Event) (map[int]triage.Answer, *triage.Answer) {
	batch := make([]lagoEvent, len(events))
	for i, e := range events {
		d := e.Data // an older version may have spooled U+0000, on which Lago's database fails
		d.Tier = meter.Text(d.Tier)
		d.Model = meter.Text(d.Model)
		d.Request = meter.Text(d.Request)
		batch[i] = lagoEvent{e.ID, meter.Text(e.Subject), e.Type, strconv.FormatInt(e.Time.Unix(), 10), d}
	}
	body, err := json.Marshal(map[string]any{"events": batch})
	if err != nil {
		return nil, &triage.Answer{Kind: triage.Invalid, Err: err}
	}
	r := s.post(ctx, "application/json", body)
	var reply struct {
		Details map[string]json.RawMessage `json:"error_details"`
	}
	if r.status != http.StatusUnprocessableEntity || json.Unmarshal([]byte(r.body), &reply) != nil {
		return nil, &r.Answer
	}
	each := make(map[int]triage.Answer)
	for i := range events {
		switch detail, named := reply.Details[strconv.Itoa(i)]; {
		case !named:
		case strings.Contains(string(detail), `"value_already_exist"`):
			each[i] = triage.Answer{Kind: triage.Accepted}
		default:
			each[i] = triage.Answer{Kind: triage.Invalid, Err: fmt.Errorf("the receiver answers 422: %.300q", detail)}
		}
	}
	switch {
	case len(each) > 0:
		return each, nil
	case len(events) == 1 && strings.Contains(r.body, `"value_already_exist"`):
		r.Answer = triage.Answer{Kind: triage.Accepted}
	}
	return nil, &r.Answer // such as too_many_events
}
