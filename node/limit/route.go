package limit

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// An Option configures Limiter.Limit.
type Option func(*routeOptions)

type routeOptions struct {
	key  func(*http.Request) (string, error)
	name string
}

// By counts requests by the result of key. A request whose key is empty gets status 400.
func By(key func(*http.Request) string) Option {
	return func(o *routeOptions) {
		if o.key != nil {
			panic(fmt.Errorf("%w: Limit has two keys: combine them in one function for By", ErrConfig))
		}
		o.key = func(r *http.Request) (string, error) {
			if text := key(r); text != "" {
				return text, nil
			}
			return "", middleware.ErrNoKey
		}
	}
}

// ByHeader is By for a request header. Clients choose their headers, so use one that has been authenticated.
func ByHeader(name string) Option {
	return By(func(r *http.Request) string { return r.Header.Get(name) })
}

// Named names the limit. All limits in a cluster that have the same name and rate
// share their counts.
func Named(name string) Option {
	if name == "" || len(name) > policy.MaxNameBytes {
		panic(fmt.Errorf("%w: Named has %d bytes, want 1 to %d", ErrConfig, len(name), policy.MaxNameBytes))
	}
	return func(o *routeOptions) { o.name = name }
}

// Limit returns a middleware with a rate of its own, which needs no policy:
//
//	r.With(limiter.Limit("5/min", limit.ByHeader("X-User"))).Post("/export", export)
//
// A rate such as "17/3s sliding" admits at most 17 in any three seconds. The default key is the client's
// address. Each call of Limit has its own counts, which all instances of the program share; see also Named.
// Of the Config, the backend, the proxies, FailClosed and Logger apply.
//
// Limit panics if the rate is invalid, as a router does for an invalid pattern.
func (l *Limiter) Limit(rate string, options ...Option) func(http.Handler) http.Handler {
	parsed, err := policy.ParseInlineRate(rate)
	if err == nil {
		err = parsed.Validate()
	}
	if err != nil {
		panic(invalid(fmt.Errorf("rate of Limit: %w", err)))
	}
	var o routeOptions
	for _, option := range options {
		option(&o)
	}
	if o.name == "" {
		o.name = l.routeNames.next(rate)
	}
	opt := l.routeDefaults
	opt.Policy = o.name
	opt.Key = o.key
	return middleware.New(&routeChecker{l, inline{l.backend, o.name, parsed}}, opt)
}

// A routeChecker decides the requests of one call of Limit.
type routeChecker struct {
	limiter *Limiter
	inline  inline
}

func (c *routeChecker) Check(ctx context.Context, req Request) (Decision, error) {
	c.limiter.routeNames.noteRequest()
	d, err := c.inline.Check(ctx, req)
	if d.Degraded && c.limiter.routeDefaults.FailClosed { // an inline limit has no on_unreachable
		d = Decision{Degraded: true, DecidedBy: policy.Timeout, RetryAfter: time.Second, Policy: d.Policy}
	}
	return d, err
}
