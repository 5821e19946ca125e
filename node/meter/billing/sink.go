package billing

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
)

// Format is the form in which a receiver takes events.
type Format string

// The formats, and the paths that take them.
const (
	CloudEvents Format = "cloudevents" // OpenMeter: /api/v1/events; Kong: /v3/openmeter/events
	Lago        Format = "lago"        // /api/v1/events/batch
	Stripe      Format = "stripe"      // /v1/billing/meter_events
)

// Config configures a Sink. Only URL is required.
type Config struct {
	// URL is where events are posted, with the whole path.
	URL string
	// Format is CloudEvents by default.
	Format Format
	// Token is sent as a bearer token, unless it is empty.
	Token string
	// RootCAs are the authorities of the receiver's certificate. Default: those of the machine.
	RootCAs *x509.CertPool
}

// Sink is a meter.Sink. Make it with New.
type Sink struct {
	cfg    Config
	client http.Client
}

// New returns a sink. It does not connect yet. No error has the URL, which may have a secret in it.
func New(cfg Config) (*Sink, error) {
	if u, err := url.Parse(cfg.URL); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("want a URL such as https://HOST/api/v1/events")
	}
	if cfg.Format = cmp.Or(cfg.Format, CloudEvents); cfg.Format != CloudEvents && cfg.Format != Lago && cfg.Format != Stripe {
		return nil, fmt.Errorf("the format is %q, want %s, %s or %s", cfg.Format, CloudEvents, Lago, Stripe)
	}
	return &Sink{cfg, http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: cfg.RootCAs},
			MaxIdleConnsPerHost: stripeAtOnce, IdleConnTimeout: 30 * time.Second,
		},
		// A redirect turns a POST into a GET, whose success would be taken for delivery.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// Close ends the connections.
func (s *Sink) Close() { s.client.CloseIdleConnections() }

// Send implements meter.Sink.
func (s *Sink) Send(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	switch s.cfg.Format {
	case Lago:
		return s.sendLago(ctx, withoutGaps(events))
	case Stripe:
		return s.sendStripe(ctx, withoutGaps(events))
	}
	return s.sendBatch(ctx, events)
}

// withoutGaps leaves out the reports of gaps, which belong to no customer.
func withoutGaps(events []meter.Event) (some []meter.Event) {
	for _, e := range events {
		if e.Type != meter.GapType {
			some = append(some, e)
		}
	}
	return some
}

// sendBatch posts CloudEvents. One bad event has a whole batch refused, so such a batch is sent again in halves.
func (s *Sink) sendBatch(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	texts := make([][]byte, len(events))
	for i, e := range events {
		texts[i] = e.JSON
	}
	a, err := s.post(ctx, "application/cloudevents-batch+json", fmt.Appendf(nil, "[%s]", bytes.Join(texts, []byte(","))))
	switch {
	case err != nil:
		return nil, err
	case a.status != http.StatusBadRequest && a.status != http.StatusRequestEntityTooLarge && a.status != http.StatusUnprocessableEntity:
		return nil, a.err()
	case len(events) == 1:
		return []meter.Refusal{{Event: events[0], Reason: a.err().Error()}}, nil
	}
	first, err := s.sendBatch(ctx, events[:len(events)/2])
	if err != nil {
		return nil, err
	}
	second, err := s.sendBatch(ctx, events[len(events)/2:])
	return append(first, second...), err
}

type answer struct {
	status int
	body   string
}

// err is nil if the receiver has taken all.
func (a answer) err() error {
	if a.status/100 == 2 {
		return nil
	}
	return fmt.Errorf("the receiver answers %d: %.300q", a.status, a.body)
}

func (s *Sink) post(ctx context.Context, contentType string, body []byte) (answer, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.cfg.URL, bytes.NewReader(body))
	if err != nil {
		return answer{}, err
	}
	req.Header.Set("Content-Type", contentType) // without parameters: OpenMeter compares the whole text
	if s.cfg.Token != "" {
		req.Header.Set("Authorization", "Bearer "+s.cfg.Token)
	}
	res, err := s.client.Do(req)
	if err != nil {
		return answer{}, cmp.Or(errors.Unwrap(err), err) // without the URL
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	a := answer{res.StatusCode, string(text)}
	if a.err() == nil {
		return a, nil
	}
	if s.cfg.Token != "" {
		a.body = strings.ReplaceAll(a.body, s.cfg.Token, "...")
	}
	return a, err
}
