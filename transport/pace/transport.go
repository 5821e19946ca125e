package pace

import (
	"io"
	"net/http"
	"strings"
	"time"
)

// A Transport is an http.RoundTripper that paces a client's requests. The zero value is ready to
// use. It is safe for concurrent use, and must not be copied or modified after first use.
//
// A host is paused if it responds with 429, 503 or 403 and a time to retry. The time may come from
// Retry-After, from RateLimit (drafts 07 to 12), or from the remaining and reset headers of GitHub,
// GitLab, OpenAI, Anthropic and others. A 403 without these is an ordinary permission error. Up to
// 1024 pauses are remembered; beyond that, those that end first are evicted.
type Transport struct {
	// Base sends the requests. Default: http.DefaultTransport.
	Base http.RoundTripper
	// Key returns the destination of a request, which is the unit that a server pauses and the key
	// for Limiter. It is called once per request, and must not modify it. Default: the scheme and
	// host, such as "https://api.example.com".
	Key func(*http.Request) string
	Options

	gate gate
}

// RoundTrip delays a request for up to MaxWait until it may be sent, and then sends it with Base. A
// request that would have to wait longer is not sent, and fails with a *LimitedError, which wraps
// ErrLimited. If the request's context ends first, the error wraps the context's error.
//
// With MaxAttempts, a denied request is retried at the time that the server named, if that is
// within MaxWait and the body is absent or has GetBody. After a 429 (RFC 6585, section 4) or 403,
// any method is retried, because rate limiters reject a request before processing it. A 503 may
// follow partial processing, so only idempotent methods (RFC 9110, section 9.2.2) and requests with
// an Idempotency-Key are retried. Otherwise the denial is returned.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	dest := t.destination(req)
	ctx := req.Context()
	deadline := t.deadline(ctx, time.Now())
	next := req
	for attempt := 1; ; attempt++ {
		if err := t.waitToSend(ctx, &t.gate, dest, deadline); err != nil {
			if attempt == 1 && req.Body != nil {
				_ = req.Body.Close() // a RoundTripper must always close the body
			}
			return nil, err
		}
		if attempt > 1 {
			var err error
			if next, err = rewind(req); err != nil {
				return nil, err
			}
		}
		resp, err := t.base().RoundTrip(next)
		if err != nil {
			return nil, err
		}
		wait, paused := requestedPause(resp, time.Now())
		if !paused && t.shares() && resp.StatusCode == http.StatusTooManyRequests {
			wait = time.Second << min(attempt-1, 12)
		} else if !paused {
			return resp, nil
		}
		resumeAt := t.pause(ctx, &t.gate, dest, wait)
		if attempt >= t.maxAttempts() || resumeAt.After(deadline) || !canRetry(req, resp.StatusCode) {
			return resp, nil
		}
		discard(resp)
	}
}

// CloseIdleConnections closes the idle connections of Base, if it supports that.
func (t *Transport) CloseIdleConnections() {
	if c, ok := t.base().(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}

func (t *Transport) base() http.RoundTripper {
	if t.Base == nil {
		return http.DefaultTransport
	}
	return t.Base
}

var defaultPorts = map[string]string{"http": ":80", "https": ":443"}

func (t *Transport) destination(req *http.Request) string {
	if t.Key != nil {
		return t.Key(req)
	}
	host := req.URL.Host
	if t.shares() { // as in the other languages
		host = strings.TrimSuffix(host, defaultPorts[req.URL.Scheme])
	}
	return strings.ToLower(req.URL.Scheme + "://" + host)
}

// canRetry reports whether req may be sent again after a denial with this status.
func canRetry(req *http.Request, status int) bool {
	if req.Body != nil && req.Body != http.NoBody && req.GetBody == nil {
		return false
	}
	if status == http.StatusTooManyRequests || status == http.StatusForbidden {
		return true
	}
	switch req.Method {
	case "", http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	return req.Header.Get("Idempotency-Key") != ""
}

// rewind returns a copy of req with a fresh body.
func rewind(req *http.Request) (*http.Request, error) {
	next := req.Clone(req.Context())
	if req.GetBody == nil {
		return next, nil
	}
	body, err := req.GetBody()
	next.Body = body
	return next, err
}

// discard drains a short response body, so that its connection can be reused, and closes it.
func discard(resp *http.Response) {
	_, _ = io.CopyN(io.Discard, resp.Body, 64<<10) // on failure the connection is just not reused
	_ = resp.Body.Close()
}
