package webhook

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/meter/internal/triage"
)

const (
	// requestTimeout is the shortest that the specification recommends.
	requestTimeout = 15 * time.Second
	// maxFailures is how many requests in a row may fail before the sender backs off.
	maxFailures = 3
	// gonePause is the pause after status 410. The specification suggests disabling the endpoint, but then a
	// misconfigured proxy would lose notifications.
	gonePause = time.Hour
)

// sink is the meter.Sink that posts each event in a request of its own.
type sink struct {
	url    string
	client http.Client
	signer atomic.Pointer[signer]
	state  triage.State
}

var errSlow = errors.New("the receiver is slow")

func (s *sink) Send(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	deadline, limited := ctx.Deadline()
	hasFailed := false
	return s.state.Send(s, events, maxFailures, func(r *triage.Round, events []meter.Event) {
		for _, e := range events {
			isLate := limited && time.Until(deadline) < requestTimeout // a cancelled request would be sent twice
			switch {
			case r.Stopped():
				return
			case isLate && hasFailed: // the time may have gone to an event that always times out
				return
			case isLate:
				r.Record(e, triage.Answer{Kind: triage.Unavailable, Err: errSlow})
			default:
				a := s.post(ctx, e)
				hasFailed = hasFailed || a.Err != nil
				r.Record(e, a)
			}
		}
	})
}

func (s *sink) post(ctx context.Context, e meter.Event) triage.Answer {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url, bytes.NewReader(e.JSON))
	if err != nil {
		return noResponse(err)
	}
	timestamp := strconv.FormatInt(time.Now().Unix(), 10) // of this attempt: receivers reject old ones
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "drossel")
	req.Header.Set("webhook-id", e.ID)
	req.Header.Set("webhook-timestamp", timestamp)
	req.Header.Set("webhook-signature", s.signer.Load().sign(e.ID, timestamp, e.JSON))
	res, err := s.client.Do(req)
	if err != nil {
		return noResponse(err)
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10)) // the status alone decides
	if res.StatusCode/100 == 2 {
		return triage.Answer{Kind: triage.Accepted}
	}
	a := triage.Answer{
		Err: fmt.Errorf("the receiver answers %d: %.300q", res.StatusCode, body), RetryAfter: triage.RetryAfter(res.Header),
	}
	switch {
	case res.StatusCode == http.StatusGone:
		a.RetryAfter = gonePause
	case a.RetryAfter == 0:
		// A receiver acts on each event, for example by charging a card, so any error may concern only this one.
		a.Kind = cmp.Or(triage.KindOf(res.StatusCode), triage.Postponed)
	}
	return a
}

// noResponse returns the answer for a *url.Error. It leaves out the URL, which may contain a secret.
func noResponse(err error) triage.Answer {
	return triage.Answer{Kind: triage.Postponed, Err: cmp.Or(errors.Unwrap(err), err)}
}
