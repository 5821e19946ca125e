package middleware

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
)

// A Checker decides requests. Check is called concurrently, with the context of the HTTP request.
type Checker interface {
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
}

// Options configures the middleware. The zero value works. The functions are called concurrently.
type Options struct {
	// Policy names the policy to apply. Unless Attributes form the key, the policy should have one
	// key attribute, or none if Key returns "". Default: all policies that match the request's
	// Attributes.
	Policy string
	// PolicyFor selects the policy per request, for example by route. "" selects all matching
	// policies. Default: Policy.
	PolicyFor func(*http.Request) string
	// LimitFor returns an inline limit for the request. Policy then only names its counts. An error
	// or an invalid limit is a configuration error (see OnError), unless it wraps ErrNoKey.
	LimitFor func(*http.Request) (bucket.Limit, error)
	// Key returns the request's key for a named policy. "" means no key, not a shared one, so a
	// policy with a key attribute rejects the request. An error should wrap ErrNoKey if the client
	// is at fault. See also HeaderKey.
	//
	// Default: Attributes form the policy's key. If Attributes is nil or omits the key attribute,
	// the key is the client's address, as found by ClientAddress with TrustedProxies or
	// TrustedNetworks. The address never replaces the user, tenant or tier of an API key.
	Key func(*http.Request) (string, error)
	// TrustedProxies is the number of your own proxies that each request passes, including load
	// balancers. Too high a number lets clients forge their address. Too low a number mistakes a
	// proxy for the client, so that everyone behind it shares one limit. Default: 0, which ignores
	// X-Forwarded-For.
	TrustedProxies int
	// TrustedNetworks contain the addresses of your own proxies, in place of TrustedProxies. The
	// number of proxies may then vary, and clients that connect directly cannot forge their
	// address. See headers.Proxies for how the client is found, and headers.PrivateNetworks for a
	// common choice.
	TrustedNetworks []netip.Prefix
	// ClientIPHeader is the header in which the trusted proxies report the client's address, such as
	// "Forwarded" or "X-Real-IP". No other is read, because proxies pass those on from the client.
	// Without TrustedNetworks or TrustedProxies, it is believed only from a peer with a private address.
	// Default: X-Forwarded-For.
	ClientIPHeader string
	// Attributes returns the values that policies match on and form keys from. A request with an
	// empty key attribute is rejected. They extend or replace those of the function Attributes,
	// with the trusted proxies above.
	Attributes func(*http.Request) map[string]string
	// Cost returns the request's cost for limits that count requests. 0 means 1, the default.
	Cost func(*http.Request) int64
	// Costs returns the request's cost in other units, such as output_tokens. Default: none.
	Costs func(*http.Request) map[string]int64
	// CheckOnly reports whether the request is checked without consuming tokens. It is still denied
	// if the tokens are not available. Use it for requests that are charged later, when their cost
	// is known.
	CheckOnly func(*http.Request) bool
	// CountIf, if set, counts only the requests for whose response status it returns true, such as
	// 401. Every request is reserved before the handler runs, so that parallel attempts cannot pass
	// the limit. One that does not count is refunded when its response starts, or under in_flight or
	// protect when the handler returns.
	//
	// A handler that writes nothing has status 200, and one that hijacks the connection 101. A
	// request always counts if it ends or its handler panics before the response starts. The status
	// must be written before the handler returns, not by an error handler further out.
	CountIf func(status int) bool
	// InFlight reserves and settles every request except those with CheckOnly. By default that happens
	// only if the policies use in_flight or protect, which takes an api.Client one more round trip to
	// find out.
	InFlight bool
	// MaxWait is how long a request may wait in the queue of a policy with max_wait or protect.
	// Queues are ordered by the attribute "tier" and those in fair_by. MaxWait does not affect
	// pacers. Zero uses the policy's limit, and a negative value disables queueing.
	MaxWait time.Duration
	// Failed reports whether the handler's status counts as a failure for policies with protect. A
	// panic, or a request that ends before the response starts, always counts. Default: 429, and
	// 5xx except 501 and 505.
	Failed func(status int) bool
	// Skip reports whether a request bypasses the limiter.
	Skip func(*http.Request) bool
	// Headers selects the styles of the rate limit headers, and must pass headers.Validate. If nil,
	// headers.Default is used. An empty non-nil slice disables the headers.
	Headers []headers.Style
	// OnDeny responds to a denied request. The rate limit headers are already set. If it writes no
	// status and no body, as when it only logs, Deny responds after it. Default: Deny.
	OnDeny func(w http.ResponseWriter, r *http.Request, d policy.Decision)
	// FailClosed makes the default OnError respond with 503, Retry-After and a problem body instead
	// of serving the request. It also overrides the FallbackAllow of an api.Client, which OnError
	// sees as policy.ErrUnavailable. With LimitFor, it also denies what a node would admit without
	// reaching the count.
	FailClosed bool
	// Authenticate responds with 503 to every request that cannot be decided, even if OnError would serve
	// it. By default that applies only to requests of which the policies require an API key. See IdentityOf.
	Authenticate bool
	// OnError handles a request that could not be decided, by responding or by calling next. err
	// comes from Key, LimitFor or the Checker. If it does neither, as when it only logs, the default
	// follows. The default logs to Logger and acts as follows:
	//
	//   - Client errors (ErrNoKey, policy.ErrInvalid) get 400. Otherwise omitting a header would
	//     bypass the limit. A CORS preflight that has no address either is served, unless Authenticate is set.
	//   - Configuration errors get 500. Otherwise a misspelt name would disable the limit. They are
	//     an unknown policy while others exist (policy.ErrUnknownPolicy), a policy that needs
	//     another kind of key or cost (policy.ErrMismatch), and a request that needs a client
	//     address but has none, as on a Unix socket without a trusted proxy.
	//   - After any other error, including policy.ErrNoPolicies, the request is served without rate
	//     limit headers, unless FailClosed is set.
	OnError func(w http.ResponseWriter, r *http.Request, next http.Handler, err error)
	// Logger receives the errors of the default OnError. Only the 1st, 2nd, 4th, 8th and so on are
	// logged, so that an outage does not flood the log. Client errors and configuration errors are
	// each counted separately. The latter have level Error, and others Warn. Logger also gets one
	// warning if a proxy is mistaken for the client. If it is nil, configuration errors and that
	// warning go to slog.Default, and other errors are discarded.
	Logger *slog.Logger
	// MisspeltAttributes, if set, counts the requests that are keyed by address because Attributes returned other
	// names than the policy's key attribute. The first one is also logged, to Logger or else slog.Default.
	MisspeltAttributes *atomic.Uint64
}

// ErrNoKey is wrapped by the error of an Options.Key that cannot identify the client.
var ErrNoKey = errors.New("no key")

func (o *Options) proxies() headers.Proxies {
	return headers.Proxies{Number: o.TrustedProxies, Networks: o.TrustedNetworks, Header: o.ClientIPHeader}
}

func (o Options) withDefaults() Options {
	if o.Headers == nil {
		o.Headers = headers.Default()
	}
	if o.Failed == nil {
		o.Failed = inflight.IsFailure
	}
	if o.OnDeny == nil {
		o.OnDeny = Deny
	} else {
		o.OnDeny = orDeny(o.OnDeny)
	}
	if o.OnError == nil {
		o.OnError = defaultOnError(o)
	} else {
		o.OnError = orElse(o.OnError, defaultOnError(o))
	}
	return o
}
