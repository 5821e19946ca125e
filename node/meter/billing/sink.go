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
	"regexp"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/meter/internal/triage"
)

// Format is the format in which a receiver accepts events.
type Format string

// The formats, and the URL paths that accept them.
const (
	CloudEvents Format = "cloudevents" // OpenMeter: /api/v1/events; Kong: /v3/openmeter/events
	Lago        Format = "lago"        // /api/v1/events/batch
	Stripe      Format = "stripe"      // /v1/billing/meter_events
)

// Config configures a Sink. Only URL is required.
type Config struct {
	// URL is the endpoint to which events are posted, including the path.
	URL string
	// Format is CloudEvents by default.
	Format Format
	// Token is sent as a bearer token, unless it is empty.
	Token string
	// RootCAs are the CAs used to verify the receiver's certificate. Default: the system's CAs.
	RootCAs *x509.CertPool
}

// Sink is a meter.Sink that posts events over HTTP. Create one with New.
type Sink struct {
	cfg    Config
	client http.Client
	state  triage.State
	pacer  pacer // for Stripe
}

// New returns a sink. It does not connect yet. Errors never include the URL, which may contain a
// secret.
func New(cfg Config) (*Sink, error) {
	if u, err := url.Parse(cfg.URL); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("want a URL such as https://HOST/api/v1/events")
	}
	cfg.Format = cmp.Or(cfg.Format, CloudEvents)
	if cfg.Format != CloudEvents && cfg.Format != Lago && cfg.Format != Stripe {
		return nil, fmt.Errorf("the format is %q, want %s, %s or %s", cfg.Format, CloudEvents, Lago, Stripe)
	}
	return &Sink{cfg: cfg, client: http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: cfg.RootCAs},
			MaxIdleConnsPerHost: stripeConcurrency, IdleConnTimeout: 30 * time.Second,
		},
		// A redirect turns a POST into a GET, whose success would be mistaken for delivery.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// Close closes the idle connections.
func (s *Sink) Close() { s.client.CloseIdleConnections() }

// Send implements meter.Sink. Its errors are of type *meter.PartialError.
func (s *Sink) Send(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	if s.cfg.Format == CloudEvents {
		return s.state.Batches(s, events, func(batch []meter.Event) (map[int]triage.Answer, *triage.Answer) {
			return nil, s.postCloudEvents(ctx, batch)
		})
	}
	// Gap events belong to no customer, so they are not sent to Lago and Stripe.
	var usage []meter.Event
	var gaps []string
	for _, e := range events {
		if e.Type == meter.GapType {
			gaps = append(gaps, e.ID)
		} else {
			usage = append(usage, e)
		}
	}
	send := s.sendLago
	if s.cfg.Format == Stripe {
		send = s.sendStripe
	}
	refused, err := send(ctx, usage)
	if p, ok := errors.AsType[*meter.PartialError](err); ok {
		p.Delivered = append(p.Delivered, gaps...)
	}
	return refused, err
}

func (s *Sink) postCloudEvents(ctx context.Context, events []meter.Event) *triage.Answer {
	texts := make([][]byte, len(events))
	for i, e := range events {
		texts[i] = e.JSON
	}
	a := s.post(ctx, "application/cloudevents-batch+json", fmt.Appendf(nil, "[%s]", bytes.Join(texts, []byte(","))))
	return &a.Answer
}

// A response is an HTTP response and its classification. status is 0 if no response arrived.
type response struct {
	triage.Answer
	status int
	header http.Header
	body   string
}

func noResponse(err error) response {
	return response{Answer: triage.Answer{Kind: triage.Unavailable, Err: err}}
}

func (s *Sink) post(ctx context.Context, contentType string, body []byte) response {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.cfg.URL, bytes.NewReader(body))
	if err != nil {
		return noResponse(err)
	}
	req.Header.Set("Content-Type", contentType) // without parameters: OpenMeter compares the whole value
	if s.cfg.Token != "" {
		req.Header.Set("Authorization", "Bearer "+s.cfg.Token)
	}
	res, err := s.client.Do(req)
	if err != nil {
		return noResponse(cmp.Or(errors.Unwrap(err), err)) // without the URL
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	r := response{status: res.StatusCode, header: res.Header, body: string(text)}
	if r.status/100 == 2 && isWebApp(text) {
		return noResponse(errors.New("the receiver answers with a web page, such as a login form: check its URL and token"))
	}
	if r.status/100 == 2 {
		r.Kind = triage.Accepted
		return r
	}
	if err != nil { // the unread body might have reported the events as duplicates
		return noResponse(err)
	}
	if s.cfg.Token != "" {
		r.body = strings.ReplaceAll(r.body, s.cfg.Token, "...")
	}
	r.Err, r.RetryAfter = fmt.Errorf("the receiver answers %d: %.300q", r.status, r.body), triage.RetryAfter(res.Header)
	if r.RetryAfter == 0 {
		r.Kind = triage.KindOf(r.status)
	}
	return r
}

var interactive = regexp.MustCompile(`(?i)<form|<script|\b(sign|log).?in\b`)

// isWebApp reports whether a body is a page for browsers, which a proxy or a catch-all route has sent in
// place of the receiver. A receiver may confirm events in plain HTML.
func isWebApp(body []byte) bool {
	return strings.HasPrefix(http.DetectContentType(body), "text/html") && interactive.Match(body)
}
