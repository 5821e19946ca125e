package limit

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/single"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// Limit returns a middleware with a rate of its own, which needs no policy:
//
//	r.With(limiter.Limit("5/min", limit.ByHeader("X-User"))).Post("/export", export)
//
// A request must fit all windows of a rate such as "5/s; 1000/d".
// A rate such as "17/3s sliding" admits at most 17 in any three seconds. The default key is the client's
// address. Of the Config, the backend, the proxies, FailClosed, FailLocal and Logger apply. With adds a
// custom denial, a cost and more.
//
// Each call of Limit has its own counts, which all instances of the program share. Unless it is Named, a
// change of the code can reset them or give them to another limit.
//
// Limit panics if the rate is invalid, as a router does for an invalid pattern.
func (l *Limiter) Limit(rate string, options ...Option) func(http.Handler) http.Handler {
	o := optionsOf(options)
	o.requireName()
	if o.quota != nil && !o.hasFixedQuota {
		if _, err := parseRate(rate, "1/month", o.burst); err != nil {
			panic(invalid(fmt.Errorf("rate of Limit: %w", err)))
		}
		return l.LimitFunc(func(*http.Request) (string, error) { return rate, nil }, options...)
	}
	parsed, err := o.parse(rate, nil)
	if err != nil {
		panic(invalid(fmt.Errorf("rate of Limit: %w", err)))
	}
	opt := o.middleware(&l.routeDefaults)
	if o.name == "" {
		opt.Policy = l.routeNames.next(rate)
	}
	rateOf := func(*http.Request) (*codeRate, error) {
		l.routeNames.noteRequest()
		return parsed, nil
	}
	return l.route(rateOf, fixed, opt, o.failsClosed() || l.ratesFailClosed())
}

// LimitFunc is Limit with a rate for each request, such as that of the user's plan. A key keeps its usage
// when the count of its rate changes. Each period has its own counts.
//
// If rate returns an error or an invalid rate, that is logged and the response has status 500, or 400 if
// the error wraps middleware.ErrNoKey. rate is not called for a request that is skipped or has no key.
func (l *Limiter) LimitFunc(rate func(*http.Request) (string, error), options ...Option) func(http.Handler) http.Handler {
	if rate == nil {
		panic(invalid(errors.New("LimitFunc needs a function that returns the rate")))
	}
	o := optionsOf(options)
	o.requireName()
	opt := o.middleware(&l.routeDefaults)
	if o.name == "" {
		opt.Policy = l.routeNames.next("dynamic")
	}
	rateOf := func(r *http.Request) (*codeRate, error) {
		l.routeNames.noteRequest()
		text, err := rate(r)
		if err != nil {
			return nil, err
		}
		return o.parse(text, r)
	}
	return l.route(rateOf, !fixed, opt, o.failsClosed() || l.ratesFailClosed())
}

// route returns a middleware for a rate in code.
func (l *Limiter) route(rateOf rateFunc, isFixed bool, opt middleware.Options, failClosed bool) func(http.Handler) http.Handler {
	if failClosed {
		l.announced.announce(l.backend, opt.Policy)
	}
	return middleware.New(&routeChecker{l, rateOf, isFixed, failClosed}, opt)
}

// A routeChecker decides the requests of one middleware with a rate in code.
type routeChecker struct {
	limiter    *Limiter
	rateOf     rateFunc
	isFixed    bool
	failClosed bool // takes precedence over Config.FailLocal
}

// RateFor gives the middleware the inline limit of a request.
func (c *routeChecker) RateFor(r *http.Request) (*bucket.Limit, []bucket.Limit, error) {
	rate, err := c.rateOf(r)
	if err != nil {
		return nil, nil, err
	}
	return &rate.shortest, rate.longer, nil
}

// Standby gives the middleware the Checker for requests that fail with policy.ErrUnavailable, or nil.
func (c *routeChecker) Standby() middleware.Checker {
	if c.failClosed || c.limiter.standby == nil {
		return nil
	}
	return standbyChecker{c.limiter.standby}
}

func (c *routeChecker) Check(ctx context.Context, req Request) (Decision, error) {
	d, err := c.limiter.backend.Check(ctx, req)
	switch {
	case c.failClosed:
		denyIfDegraded(&d)
	case c.limiter.standby != nil && isOutage(&d, err):
		return Decision{}, policy.ErrUnavailable
	}
	return d, err
}

// fixed says that a rateFunc ignores its request.
const fixed = true

func (c *routeChecker) IsFixed() bool { return c.isFixed }

// ReadsAttributes tells the middleware whether to send the client's address, for blocks.
func (c *routeChecker) ReadsAttributes() (route, ip bool) {
	switch backend := c.limiter.backend.(type) {
	case interface{ ReadsAttributes() (route, ip bool) }:
		return backend.ReadsAttributes()
	case *single.Limiter, *Fake:
		return false, false
	}
	return true, true
}
