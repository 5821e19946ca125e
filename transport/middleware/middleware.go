package middleware

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/attributekey"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// New returns a middleware that asks lim before each request. One that a pacer tells to wait waits for its turn before it is served, as long
// as max_wait of its policy allows: beyond that the pacer has denied it. A request whose own context is done, because the client has hung up
// or a timeout around it has struck, is not served: it is answered 503 with no body, for whoever still reads, and what it took stays taken.
//
// If a limit in flight (in_flight) counts the request, it has its place there until the handler returns. The context of the request ends if the place is lost before.
// A request waits in the queue of its policy (Options.MaxWait), and a policy with protect is told how it has ended (Options.Failed).
//
// It panics if headers.Validate has something against Options.Headers, or if Options.InFlight is set and lim can't make reservations.
func New(lim Checker, opt Options) func(http.Handler) http.Handler {
	hidden := newHiddenClients(&opt)
	opt = opt.withDefaults()
	if err := headers.Validate(opt.Headers); err != nil {
		panic(fmt.Errorf("middleware: Options.Headers: %w", err))
	}
	guard, err := inflight.NewGuard(lim, opt.InFlight)
	if err != nil {
		panic(fmt.Errorf("middleware: Options: %w", err))
	}
	keys := &attributekey.Finder{Logger: opt.Logger, Misspelt: opt.MisspeltAttributes}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if opt.Skip != nil && opt.Skip(r) {
				next.ServeHTTP(w, r)
				return
			}
			hidden.look(r)
			d, call, err := decide(guard, keys, &opt, r)
			defer call.End(r.Context())
			switch {
			case err != nil && r.Context().Err() != nil:
				w.WriteHeader(http.StatusServiceUnavailable) // nothing written at all would be an empty 200
				return
			case err != nil:
				opt.OnError(w, r, next, err)
				return
			}
			for _, f := range headers.Fields(opt.Headers, time.Now(), d) {
				w.Header().Set(f.Name, f.Value)
			}
			switch {
			case !d.Allowed:
				inflight.Excuse(r.Context())
				opt.OnDeny(w, r, d)
			case d.Wait() > 0 && !await(r.Context(), d.Wait()):
				w.WriteHeader(http.StatusServiceUnavailable)
			case call != nil:
				serve(call, opt.Failed, next, w, r)
			default:
				next.ServeHTTP(w, r)
			}
		})
	}
}

// decide asks about one request. call is not nil if a limit in flight counts it.
func decide(
	guard *inflight.Guard, keys *attributekey.Finder, opt *Options, r *http.Request,
) (d policy.Decision, call *inflight.Call, err error) {
	req := policy.Request{Policy: opt.PolicyFor(r), MaxWait: inflight.MaxWait(opt.MaxWait)}
	switch {
	case opt.Attributes != nil:
		req.Attributes = opt.Attributes(r)
	case req.Policy == "":
		req.Attributes = attributes(r, opt.proxies())
	}
	if req.Policy != "" && opt.Key != nil {
		key, err := opt.Key(r)
		if err != nil {
			return d, nil, fmt.Errorf("key of the request: %w", err)
		}
		req.Key = key
	}
	if opt.Cost != nil {
		req.Cost = opt.Cost(r)
	}
	if opt.Costs != nil {
		req.Costs = opt.Costs(r)
	}
	req.CheckOnly = opt.CheckOnly != nil && opt.CheckOnly(r)
	lim, call := guard.For(&req)
	if req.Policy != "" && opt.Key == nil {
		address, _ := addressKey(r, opt.proxies()) // "" if there is none, which does if the attributes make the key
		d, err = keys.Check(r.Context(), lim, req, address)
	} else {
		d, err = lim.Check(r.Context(), req)
	}
	return d, call, undecided.Err(&d, err)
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
