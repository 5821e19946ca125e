package limit

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// NamedRate returns a Limiter whose Allow, Wait, WaitN, Check and Reset apply a rate of their own, such
// as "3/min" or "5/s; 1000/d". It uses the cluster, daemons or backend of l, so one Limiter serves all
// limits of a service:
//
//	messages, err := limiter.NamedRate("messages", "3/min")
//	...
//	ok, err := messages.Allow(ctx, user)
//
// It shares its counts with Limit(rate, Named(name)), and ResetNamed clears them. Its Handler keys by the
// client's address. The only options are Burst and Quota. If an argument is invalid, the error wraps ErrConfig.
//
// NamedRate starts nothing, so you can call it for each job, with the rate of that job's plan. The result
// works until l is closed, and its own Close does nothing: call Run or Close on l.
func (l *Limiter) NamedRate(name, rate string, options ...Option) (*Limiter, error) {
	o := optionsOf(options)
	if name == "" || len(name) > policy.MaxNameBytes {
		return nil, invalid(fmt.Errorf("the name of NamedRate has %d bytes, want 1 to %d", len(name), policy.MaxNameBytes))
	}
	if o.key != nil || o.name != "" || o.with != nil || o.quota != nil && !o.hasFixedQuota {
		return nil, invalid(errors.New("NamedRate takes only the options Burst and Quota: for a middleware with others, use Limit"))
	}
	parsed, err := o.parse(rate, nil)
	if err != nil {
		return nil, invalid(fmt.Errorf("rate of NamedRate: %w", err))
	}
	named := *l
	named.policy = name
	named.rate = parsed
	named.named = true
	named.hasNoLimits = false
	named.closers = nil
	named.middleware = func(next http.Handler) http.Handler {
		opt := named.routeDefaults
		opt.Policy = name
		return named.route(parsed.forRequest, fixed, opt, named.ratesFailClosed())(next)
	}
	return &named, nil
}
