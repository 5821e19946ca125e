package llm

import (
	"bytes"
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/nested"
)

// A Gateway limits an http.Handler that proxies calls to language models, such as an
// httputil.ReverseProxy. It reserves tokens before each call, and settles them with the usage in
// the response. It is safe for concurrent use, and must not be copied or modified after first use.
//
// A denied call gets status 429 in the error format of its API, which SDKs understand. Like
// Transport, a Gateway requests the usage of streams and hides it from clients that did not ask for
// it. Do not use both for the same calls, or each call is counted twice.
//
// While a response is being drained (see Options.ReadOn), the context of the handler's request is
// not cancelled by the client's disconnect.
type Gateway struct {
	// Limiter decides the calls.
	Limiter Limiter
	Options

	meter meter
}

// Stats returns the call counters.
func (g *Gateway) Stats() Stats { return g.meter.stats() }

// Wait blocks until all calls are settled. Call it after shutting down the server, before the
// program exits. If ctx ends first, Wait cancels the remaining responses, settles what they have
// used so far, and returns the error of ctx.
func (g *Gateway) Wait(ctx context.Context) error { return g.meter.active.wait(ctx) }

// Handler returns a handler that limits next. Its headers also cover the limits of an enclosing
// middleware. It panics if headers.Validate rejects Options.Headers.
func (g *Gateway) Handler(next http.Handler) http.Handler {
	if err := headers.Validate(g.styles()); err != nil {
		panic("llm: Options.Headers: " + err.Error())
	}
	g.meter.isGateway.Store(true)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if outer, ok := r.Context().Value(gatewayKey{g}).(*atomic.Bool); ok && outer.CompareAndSwap(false, true) {
			// g is applied twice and has already counted the call.
			next.ServeHTTP(w, r.WithContext(g.mark(r.Context())))
			return
		}
		c, rejected := g.meter.begin(g.Limiter, &g.Options, r)
		switch {
		case rejected != nil:
			if rejected.status == http.StatusTooManyRequests {
				nested.OuterHTTP(r.Context(), w.Header()).Refund(r.Context(), new(policy.Decision))
			}
			rejected.write(w)
		case c == nil && r.Header.Get("Upgrade") == "" && Classify(r.Method, r.URL.EscapedPath()).Metering != Unknown:
			hiding := &unmeteredWriter{ResponseWriter: w, outer: limitFields(w.Header())}
			next.ServeHTTP(hiding, r)
			hiding.start()
		case c == nil:
			next.ServeHTTP(w, r)
		default:
			c.serve(g, next, w)
		}
	})
}

// gatewayKey marks the context of a call that a gateway has counted. Its value is set once an inner
// handler of that gateway has relied on this, so that further calls under the context are counted.
type gatewayKey struct{ *Gateway }

func (g *Gateway) mark(ctx context.Context) context.Context {
	return context.WithValue(ctx, gatewayKey{g}, new(atomic.Bool))
}

// serve runs the handler for a call, and retries without stream_options if the server rejects them.
// The call is settled even if the handler panics, as a ReverseProxy does on a truncated response.
func (c *call) serve(g *Gateway, next http.Handler, w http.ResponseWriter) {
	defer c.cancel()
	defer context.AfterFunc(c.request.Context(), c.disconnect)()
	c.markSent() // the handler may not reveal when it sends the request
	complete := false
	defer func() { c.finish(!complete) }()

	addedUsage, outer := c.shouldAddUsage(), limitFields(w.Header())
	mw := &meteringWriter{ResponseWriter: w, c: c, header: w.Header().Clone(), outer: outer, addedUsage: addedUsage}
	next.ServeHTTP(mw, c.handlerRequest(g, addedUsage))
	if mw.optionsRejected() {
		mw = &meteringWriter{ResponseWriter: w, c: c, header: w.Header().Clone(), outer: outer}
		next.ServeHTTP(mw, c.handlerRequest(g, false))
		c.recordRetry(mw.status)
	}
	mw.end()
	complete = true
}

// handlerRequest returns the request to pass to the handler.
func (c *call) handlerRequest(g *Gateway, withUsage bool) *http.Request {
	r := c.request.WithContext(c.traced(g.mark(c.ctx)))
	c.prepare(r, withUsage)
	return r
}

// A meteringWriter parses the response of a call while the handler writes it.
type meteringWriter struct {
	http.ResponseWriter
	c          *call
	header     http.Header // private until the response starts
	outer      http.Header // the rate limit headers that were set before the gateway ran
	addedUsage bool        // the gateway added include_usage to the request
	status     int
	buffered   *bytes.Buffer // an error body that may be about stream_options, or nil
}

// Header implements http.ResponseWriter.
func (w *meteringWriter) Header() http.Header { return w.header }

// Unwrap is for http.ResponseController.
func (w *meteringWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader starts the response. It buffers the response instead if the status may be a rejection
// of the added stream_options.
func (w *meteringWriter) WriteHeader(status int) {
	switch {
	case status < http.StatusOK && status != http.StatusSwitchingProtocols:
		w.copyHeader()
		w.ResponseWriter.WriteHeader(status)
	case w.status != 0:
	case w.addedUsage && mayRejectOptions(status):
		w.status, w.buffered = status, new(bytes.Buffer)
	default:
		w.status = status
		w.start()
	}
}

// copyHeader replaces the headers of the underlying writer with w.header.
func (w *meteringWriter) copyHeader() {
	to := w.ResponseWriter.Header()
	clear(to)
	for name, values := range w.header {
		to[name] = values
	}
}

// start sends the status and the headers, with the gateway's rate limits in place of the
// provider's.
func (w *meteringWriter) start() {
	hideUsage := w.addedUsage && w.status < http.StatusBadRequest && w.header.Get("Content-Encoding") == ""
	if hideUsage {
		w.header.Del("Content-Length")
	}
	hideProviderLimits(w.header, w.outer)
	outer := nested.Last(w.c.request.Context(), w.ResponseWriter.Header())
	nested.SetHeaders(w.header, outer, w.c.opt.styles(), time.Now, w.c.limits...)
	w.c.startResponse(w.status, hideUsage)
	w.copyHeader()
	w.header = w.ResponseWriter.Header() // so that the handler can still set trailers
	if !w.c.isDisconnected() {
		w.ResponseWriter.WriteHeader(w.status)
	}
}

// Write forwards a chunk of the response. It succeeds even if the client has disconnected, so that
// the handler keeps reading.
func (w *meteringWriter) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	if w.buffered != nil {
		w.buffered.Write(p)
		if w.buffered.Len() > maxErrorBody {
			w.release()
		}
		return len(p), nil
	}
	w.write(w.c.feed(p))
	return len(p), nil
}

func (w *meteringWriter) write(p []byte) {
	if len(p) == 0 || w.c.isDisconnected() {
		return
	}
	if _, err := w.ResponseWriter.Write(p); err != nil {
		w.c.disconnect()
	}
}

// release sends the buffered response.
func (w *meteringWriter) release() {
	buffered := w.buffered
	w.buffered = nil
	w.start()
	w.write(w.c.feed(buffered.Bytes()))
}

// optionsRejected reports whether the response is an error about the added stream_options.
func (w *meteringWriter) optionsRejected() bool {
	return w.buffered != nil && mentionsOptions(w.buffered.Bytes())
}

// end sends whatever is still buffered when the handler returns.
func (w *meteringWriter) end() {
	switch {
	case w.buffered != nil:
		w.release()
	case w.status == 0:
		hideProviderLimits(w.header, w.outer)
		w.copyHeader() // net/http sends it with an implicit 200
	}
	w.write(w.c.flush())
}

// Flush implements http.Flusher.
func (w *meteringWriter) Flush() { _ = w.FlushError() }

// FlushError flushes the response, unless it is being buffered. http.ResponseController calls it.
func (w *meteringWriter) FlushError() error {
	if w.buffered != nil || w.c.isDisconnected() {
		return nil
	}
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}
