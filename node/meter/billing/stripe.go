package billing

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"github.com/drossel-dev/drossel/node/meter"
)

const (
	// stripeAtOnce is how many calls are under way at a time. Stripe takes one event in each.
	stripeAtOnce = 16
	// stripeMost is the largest value that Stripe takes.
	stripeMost = 999_999_999_999_999
)

// sendStripe posts the events of different customers at the same time, and those of one customer in turn.
func (s *Sink) sendStripe(ctx context.Context, events []meter.Event) (refused []meter.Refusal, err error) {
	bySubject := make(map[string][]int)
	for i, e := range events {
		bySubject[e.Subject] = append(bySubject[e.Subject], i)
	}
	reasons, errs := make([]string, len(events)), make([]error, len(events))
	places := make(chan struct{}, stripeAtOnce)
	var sending sync.WaitGroup
	for _, some := range bySubject {
		places <- struct{}{}
		sending.Go(func() {
			defer func() { <-places }()
			for _, i := range some {
				if reasons[i], errs[i] = s.sendToStripe(ctx, &events[i]); errs[i] != nil {
					return
				}
			}
		})
	}
	sending.Wait()
	for i, reason := range reasons {
		if reason != "" {
			refused = append(refused, meter.Refusal{Event: events[i], Reason: reason})
		}
	}
	return refused, cmp.Or(errs...)
}

// sendToStripe posts one event: money in billionths, and a large value in several parts. It sends no Idempotency-Key, with which Stripe would repeat a
// failure for ever. The identifier keeps it from counting twice.
func (s *Sink) sendToStripe(ctx context.Context, e *meter.Event) (refusal string, err error) {
	left, err := strconv.ParseInt(strings.Replace(e.Data.Value, ".", "", 1), 10, 64)
	if err != nil {
		return err.Error(), nil
	}
	for id, part := e.ID, 2; left != 0; id, part = fmt.Sprint(e.ID, "-", part), part+1 {
		value := min(max(left, -stripeMost), stripeMost)
		left -= value
		a, err := s.post(ctx, "application/x-www-form-urlencoded", []byte(url.Values{
			"event_name": {e.Type}, "identifier": {id}, "timestamp": {strconv.FormatInt(e.Time.Unix(), 10)},
			"payload[stripe_customer_id]": {e.Subject}, "payload[value]": {strconv.FormatInt(value, 10)},
		}.Encode()))
		switch {
		case err != nil:
			return "", err
		case a.status == http.StatusBadRequest && strings.Contains(a.body, "already exists with identifier"): // it has arrived before
		case a.status == http.StatusBadRequest:
			return a.err().Error(), nil
		case a.err() != nil:
			return "", a.err()
		}
	}
	return "", nil
}
