package limit

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// Limit returns a middleware with a rate of its own, which needs no policy:
//
//	r.With(limiter.Limit("5/min", limit.ByHeader("X-User"))).Post("/export", export)
//
// A rate such as "17/3s sliding" admits at most 17 in any three seconds. The default key is the client's
// address. Of the Config, the backend, the proxies, FailClosed and Logger apply. With adds a custom denial,
// a cost and more.
//
// Each call of Limit has its own counts, which all instances of the program share. Unless it is Named, a
// change of the code can reset them or give them to another limit. If that matters, because the period is
// above a minute and the counts outlast the process, Limit logs a warning.
//
// Limit panics if the rate is invalid, as a router does for an invalid pattern.
func (l *Limiter) Limit(rate string, options ...Option) func(http.Handler) http.Handler {
	o := optionsOf(options)
	parsed, err := o.parse(rate)
	if err != nil {
		panic(invalid(fmt.Errorf("rate of Limit: %w", err)))
	}
	opt := o.middleware(&l.routeDefaults)
	if o.name == "" {
		var site *callSite
		opt.Policy, site = l.routeNames.next(rate)
		site.warnIfLong(&opt, parsed.Per)
	}
	return middleware.New(&routeChecker{l, &parsed, opt.FailClosed}, opt)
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
	opt := o.middleware(&l.routeDefaults)
	var site *callSite
	if o.name == "" {
		opt.Policy, site = l.routeNames.next("dynamic")
	}
	opt.LimitFor = func(r *http.Request) (bucket.Limit, error) {
		text, err := rate(r)
		if err != nil {
			return bucket.Limit{}, err
		}
		parsed, err := o.parse(text)
		site.warnIfLong(&opt, parsed.Per)
		return parsed, err
	}
	return middleware.New(&routeChecker{l, nil, opt.FailClosed}, opt)
}

// A routeChecker decides the requests of one call of Limit or LimitFunc.
type routeChecker struct {
	limiter    *Limiter
	limit      *bucket.Limit // nil if the requests have their own
	failClosed bool
}

func (c *routeChecker) Check(ctx context.Context, req Request) (Decision, error) {
	c.limiter.routeNames.noteRequest()
	if c.limit != nil {
		req.Limit = c.limit
	}
	d, err := c.limiter.backend.Check(ctx, req)
	isRemembered := !d.Allowed && d.DecidedBy != policy.Local && d.DecidedBy != policy.Timeout // by a remote client
	if d.Degraded && c.failClosed && !isRemembered {                                           // an inline limit has no on_unreachable
		d = Decision{Degraded: true, DecidedBy: policy.Timeout, RetryAfter: time.Second, Policy: d.Policy}
	}
	return d, err
}
