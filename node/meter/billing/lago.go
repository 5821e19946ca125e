package billing

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/drossel-dev/drossel/node/meter"
)

type lagoEvent struct {
	ID           string     `json:"transaction_id"`
	Subscription string     `json:"external_subscription_id"`
	Code         string     `json:"code"`
	Time         string     `json:"timestamp"`
	Properties   meter.Data `json:"properties"`
}

// sendLago posts a batch. Lago stores nothing of a batch in which it knows or refuses some events. It names these, and the others are sent again.
func (s *Sink) sendLago(ctx context.Context, events []meter.Event) (refused []meter.Refusal, err error) {
	for len(events) > 0 {
		batch := make([]lagoEvent, len(events))
		for i, e := range events {
			batch[i] = lagoEvent{e.ID, e.Subject, e.Type, strconv.FormatInt(e.Time.Unix(), 10), e.Data}
		}
		body, err := json.Marshal(map[string]any{"events": batch})
		if err != nil {
			return nil, err
		}
		a, err := s.post(ctx, "application/json", body)
		if err != nil {
			return nil, err
		}
		var named struct {
			Details map[int]map[string][]string `json:"error_details"`
		}
		if a.status != http.StatusUnprocessableEntity || json.Unmarshal([]byte(a.body), &named) != nil {
			return refused, a.err()
		}
		var rest []meter.Event
		for i, e := range events {
			switch wrong := named.Details[i]; {
			case wrong == nil:
				rest = append(rest, e)
			case !slices.Contains(wrong["transaction_id"], "value_already_exist"): // else it has arrived before
				refused = append(refused, meter.Refusal{Event: e, Reason: fmt.Sprint(wrong)})
			}
		}
		if len(rest) == len(events) {
			return nil, a.err()
		}
		events = rest
	}
	return refused, nil
}
