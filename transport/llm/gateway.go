package llm

import (
	"bytes"
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/nested"
)

// Gateway limits an http.Handler that passes calls on to language models, such as an httputil.ReverseProxy. It asks Limiter before each call, and books what
// its answer says that it has used. It must not be copied, and its fields must not change, once it is used. Safe for concurrent use.
//
// A call that its limits deny is answered 429 in the form of the API that it is for, which SDKs understand. The usage of a stream is asked for, and left out of
// the answer, as by Transport. Do not use both for the same calls: each would be counted twice.
//
// The context of the request that the handler gets does not end when the client hangs up, while the answer is read on (Options.ReadOn).
type Gateway struct {
	// Limiter is asked.
	Limiter Limiter
	Options

	meter meter
}

// Stats returns how many calls there were.
func (g *Gateway) Stats() Stats { return g.meter.stats() }

// Wait returns when the usage of all calls is booked. Call it when the server has been shut down, before the program ends. If ctx ends first, answers that are
// still read are cancelled, and booked as far as they have come; the error is that of ctx.
func (g *Gateway) Wait(ctx context.Context) error { return g.meter.underway.wait(ctx) }

// Handler returns a handler that limits next. Its headers also cover the limits of a middleware
// around it. It panics if headers.Validate has something against Options.Headers.
func (g *Gateway) Handler(next http.Handler) http.Handler {
	if err := headers.Validate(g.styles()); err != nil {
		panic("llm: Options.Headers: " + err.Error())
	}
	g.meter.isGateway.Store(true)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if outer, ok := r.Context().Value(gatewayKey{g}).(*atomic.Bool); ok && outer.CompareAndSwap(false, true) {
			next.ServeHTTP(w, r.WithContext(g.mark(r.Context()))) // g is applied twice, and has counted the call
			return
		}
		c, no := g.meter.begin(g.Limiter, &g.Options, r)
		switch {
		case no != nil:
			no.write(w)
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

// serve has a handler answer a call. If it panics, as a ReverseProxy does when an answer breaks off, the call is booked first.
func (c *call) serve(g *Gateway, next http.Handler, w http.ResponseWriter) {
	defer c.cancel()
	defer context.AfterFunc(c.request.Context(), c.hangUp)()
	c.sent() // it can't be seen when that is
	complete := false
	defer func() { c.ends(!complete) }()

	asks, outer := c.asksUsage(), limitFields(w.Header())
	answer := &answerWriter{ResponseWriter: w, c: c, header: w.Header().Clone(), outer: outer, asks: asks}
	next.ServeHTTP(answer, c.incoming(g, asks))
	if answer.isRefused() {
		answer = &answerWriter{ResponseWriter: w, c: c, header: w.Header().Clone(), outer: outer}
		next.ServeHTTP(answer, c.incoming(g, false))
		c.acceptedWithout(answer.status)
	}
	answer.end()
	complete = true
}

// incoming is the request for the handler.
func (c *call) incoming(g *Gateway, withUsage bool) *http.Request {
	r := c.request.WithContext(g.mark(c.ctx))
	c.prepare(r, withUsage)
	return r
}

// answerWriter reads the answer to a call while a handler writes it.
type answerWriter struct {
	http.ResponseWriter
	c      *call
	header http.Header // until the answer begins
	outer  http.Header // the rate limits that were set before the gateway was called
	asks   bool        // the usage was asked for, and the client has not asked
	status int
	kept   *bytes.Buffer // an error that may be about that; nil if there is none
}

// Header returns the fields of the answer.
func (w *answerWriter) Header() http.Header { return w.header }

// Unwrap is for http.ResponseController.
func (w *answerWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader begins the answer, or holds it back if it may be about what the client has not asked for.
func (w *answerWriter) WriteHeader(status int) {
	switch {
	case status < http.StatusOK && status != http.StatusSwitchingProtocols:
		w.setHeader()
		w.ResponseWriter.WriteHeader(status)
	case w.status != 0:
	case w.asks && mayRefuse(status):
		w.status, w.kept = status, new(bytes.Buffer)
	default:
		w.status = status
		w.begin()
	}
}

// setHeader has the client get the fields that there are now.
func (w *answerWriter) setHeader() {
	to := w.ResponseWriter.Header()
	clear(to)
	for name, values := range w.header {
		to[name] = values
	}
}

func (w *answerWriter) begin() {
	hides := w.asks && w.status < http.StatusBadRequest && w.header.Get("Content-Encoding") == ""
	if hides {
		w.header.Del("Content-Length")
	}
	hideProviderLimits(w.header, w.outer)
	nested.SetHeaders(w.header, nested.Last(w.c.request.Context(), w.ResponseWriter.Header()), w.c.opt.styles(), time.Now, w.c.limits...)
	w.c.begins(w.status, hides)
	w.setHeader()
	w.header = w.ResponseWriter.Header() // for trailers, which follow
	if !w.c.gone() {
		w.ResponseWriter.WriteHeader(w.status)
	}
}

// Write passes a part of the answer on. It does not fail if the client has hung up, so that the handler reads on.
func (w *answerWriter) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	if w.kept != nil {
		w.kept.Write(p)
		if w.kept.Len() > maxErrorBody {
			w.release()
		}
		return len(p), nil
	}
	w.write(w.c.pass(p))
	return len(p), nil
}

func (w *answerWriter) write(p []byte) {
	if len(p) == 0 || w.c.gone() {
		return
	}
	if _, err := w.ResponseWriter.Write(p); err != nil {
		w.c.hangUp()
	}
}

// release lets go what was held back.
func (w *answerWriter) release() {
	kept := w.kept
	w.kept = nil
	w.begin()
	w.write(w.c.pass(kept.Bytes()))
}

// isRefused says whether the answer is an error about what the client has not asked for.
func (w *answerWriter) isRefused() bool { return w.kept != nil && isRefusal(w.kept.Bytes()) }

func (w *answerWriter) end() {
	switch {
	case w.kept != nil:
		w.release()
	case w.status == 0:
		hideProviderLimits(w.header, w.outer)
		w.setHeader() // the server answers 200 with it
	}
	w.write(w.c.rest())
}

// Flush sends what was written.
func (w *answerWriter) Flush() { _ = w.FlushError() }

// FlushError sends what was written. http.ResponseController calls it.
func (w *answerWriter) FlushError() error {
	if w.kept != nil || w.c.gone() {
		return nil
	}
	if w.status == 0 {
		w.WriteHeader(http.StatusOK)
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}
