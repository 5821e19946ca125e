package middleware

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/attributekey"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
	"github.com/drossel-dev/drossel/transport/internal/nested"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// New returns a middleware that asks lim before each request. One that a pacer tells to wait waits for its turn before it is served, as long
// as max_wait of its policy allows: beyond that the pacer has denied it. A request whose own context is done, because the client has hung up
// or a timeout around it has struck, is not served: it is answered 503 with no body, for whoever still reads, and what it took stays taken.
//
// If a limit in flight (in_flight) counts the request, it has its place there until the handler returns. The context of the request ends if the place is lost before.
// A request waits in the queue of its policy (Options.MaxWait), and a policy with protect is told how it has ended (Options.Failed).
//
// Middlewares can be nested. The headers then report the tightest limit, and a bucket that an outer one
// has charged for the request is not charged the same cost again.
//
// It panics if headers.Validate has something against Options.Headers, or if Options.InFlight is set and lim can't make reservations.
func New(lim Checker, opt Options) func(http.Handler) http.Handler {
	opt = opt.withDefaults()
	if err := headers.Validate(opt.Headers); err != nil {
		panic(fmt.Errorf("middleware: Options.Headers: %w", err))
	}
	guard, err := inflight.NewGuard(lim, opt.InFlight)
	if err != nil {
		panic(fmt.Errorf("middleware: Options: %w", err))
	}
	l := &limiter{
		opt: opt, guard: guard, layer: nested.NewLayer(lim, opt.Headers, opt.InFlight),
		keys: attributekey.Finder{Logger: opt.Logger, Misspelt: opt.MisspeltAttributes},
		warning: headers.ProxyWarning{
			Proxies: opt.proxies(), Logger: opt.Logger,
			Advice: "set TrustedNetworks or TrustedProxies of the middleware to include the proxy, and ClientIPHeader " +
				"if it does not write X-Forwarded-For",
		},
	}
	return func(next http.Handler) http.Handler {
		l.handlers.Add(1)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.limit(w, r, next) })
	}
}

// A limiter is one middleware.
type limiter struct {
	opt      Options // with defaults
	guard    *inflight.Guard
	layer    *nested.Layer
	keys     attributekey.Finder
	warning  headers.ProxyWarning
	handlers atomic.Int64 // how often it was applied
}

func (l *limiter) limit(w http.ResponseWriter, r *http.Request, next http.Handler) {
	if l.opt.Skip != nil && l.opt.Skip(r) {
		next.ServeHTTP(w, r)
		return
	}
	var q query
	if err := l.describe(r, &q); err != nil {
		l.fail(w, r, next, err)
	} else if outer := nested.OuterHTTP(r.Context(), w.Header()); outer != nil {
		l.limitNested(w, r, next, outer, q)
	} else {
		l.admit(w, r, next, nil, &q)
	}
}

// limitNested makes those checks of q that outer middlewares have not made.
func (l *limiter) limitNested(w http.ResponseWriter, r *http.Request, next http.Handler, outer *nested.Admission, q query) {
	checks := l.layer.Remaining(outer, &q.Request)
	if len(checks) == 0 {
		p := new(passage)
		p.Init(r.Context(), outer, l.layer, nil)
		p.serve(w, r, next, nil, nil)
		return
	}
	for i, c := range slices.Backward(checks) {
		q, inner := q, next
		q.Policy, q.hasSlot, q.findsKey = c.Policy, c.HasSlot, q.findsKey && c.Policy == q.Policy
		next = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			previous := outer
			if i > 0 {
				previous = cmp.Or(nested.Last(r.Context(), w.Header()), outer)
			}
			l.admit(w, r, inner, previous, &q)
		})
	}
	next.ServeHTTP(w, r)
}

// admit checks q, and then serves or denies the request.
func (l *limiter) admit(w http.ResponseWriter, r *http.Request, next http.Handler, outer *nested.Admission, q *query) {
	ctx := r.Context()
	lim, call := l.guard.Plain(), (*inflight.Call)(nil)
	if !q.hasSlot {
		lim, call = l.guard.For(&q.Request)
	}
	defer call.End(ctx)
	var d policy.Decision
	var err error
	if q.findsKey {
		d, err = l.keys.Check(ctx, lim, q.Request, q.address)
	} else {
		d, err = lim.Check(ctx, q.Request)
	}
	if err = undecided.Err(&d, err); err != nil {
		l.fail(w, r, next, l.explain(r, err))
		return
	}
	header := w.Header()
	nested.SetHeaders(header, outer, l.opt.Headers, time.Now, d)
	switch {
	case !d.Allowed:
		inflight.Excuse(ctx)
		l.opt.OnDeny(w, r, d)
	case d.Wait() > 0 && !await(ctx, d.Wait()):
		w.WriteHeader(http.StatusServiceUnavailable)
	case outer == nil && call == nil && header != nil && l.handlers.Load() == 1:
		defer nested.Register(header, l.layer, &q.Request, &d).Remove()
		next.ServeHTTP(w, r)
	default: // only a context also reaches past a handler that buffers the response
		p := new(passage)
		p.Decision = d
		p.Init(ctx, outer, l.layer, &q.Request)
		p.serve(w, r, next, call, l.opt.Failed)
	}
}

// fail handles a request that could not be decided.
func (l *limiter) fail(w http.ResponseWriter, r *http.Request, next http.Handler, err error) {
	if r.Context().Err() != nil {
		w.WriteHeader(http.StatusServiceUnavailable) // nothing written at all would be an empty 200
		return
	}
	l.opt.OnError(w, r, next, err)
}

// await waits for a turn; false if ctx ends before.
func await(ctx context.Context, turn time.Duration) bool {
	t := time.NewTimer(turn)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Deny answers a denied request: 429 with a problem body of type quota-exceeded that names the limit, and Retry-After
// in whole seconds, rounded up and at least 1. A denial because nobody could be asked, or for the sake of the backend, is 503 of type
// temporary-reduced-capacity: the client has done nothing wrong. One for the API key of the request is 401. If no wait can help there is no Retry-After.
func Deny(w http.ResponseWriter, _ *http.Request, d policy.Decision) { headers.Deny(d).Write(w, 0) }
