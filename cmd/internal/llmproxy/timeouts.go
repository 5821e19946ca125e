package llmproxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"time"
)

// Timeouts bound the waits for an upstream. Zero means no limit.
type Timeouts struct {
	Connect  time.Duration // for the connection, and again for the TLS handshake
	Response time.Duration // from the start of a request to the headers of its response
	Idle     time.Duration // for each further part of the response, except on a WebSocket
}

var (
	errNoResponse = errors.New("no response within --llm-response-timeout")
	errIdle       = errors.New("the response has paused for longer than --llm-idle-timeout")
)

// A timedTransport applies the Response and Idle timeouts. The ResponseHeaderTimeout of http.Transport
// would not cover a server that stops reading the request.
type timedTransport struct {
	base http.RoundTripper
	Timeouts
	log *slog.Logger
}

func (t *timedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context()) // the parent ends with the handler
	body := &timedBody{transport: t, cancel: cancel}
	if t.Response > 0 {
		defer time.AfterFunc(t.Response, func() { cancel(errNoResponse) }).Stop()
	}
	res, err := t.base.RoundTrip(r.WithContext(ctx))
	if err != nil {
		cancel(err)
		return nil, context.Cause(ctx)
	}
	if t.Idle > 0 && res.StatusCode != http.StatusSwitchingProtocols {
		body.ReadCloser = res.Body
		res.Body = body
	}
	return res, nil
}

// A timedBody cancels its request if a read takes too long. The time between reads, in which a slow
// customer receives the data, does not count.
type timedBody struct {
	io.ReadCloser
	transport *timedTransport
	cancel    context.CancelCauseFunc
	timer     *time.Timer
}

func (b *timedBody) Read(p []byte) (int, error) {
	if b.timer == nil {
		b.timer = time.AfterFunc(b.transport.Idle, b.expire)
	} else {
		b.timer.Reset(b.transport.Idle)
	}
	defer b.timer.Stop()
	return b.ReadCloser.Read(p)
}

func (b *timedBody) expire() {
	b.transport.log.Warn("a request to an upstream has failed", "error", errIdle)
	b.cancel(errIdle)
}
