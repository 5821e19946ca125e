package middleware

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
)

// Checker decides. It is called from many goroutines at once, with the context of the request that it decides.
type Checker interface {
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
}

// Options say what is limited and how it shows. All have a default. The functions are called from many goroutines at once.
type Options struct {
	// Policy names the policy that applies. It should have one key attribute, or none if Key returns "", unless Attributes make the key.
	// Default: all policies that match what is known about the request, which is Attributes.
	Policy string
	// PolicyFor names the policy of a request, for instance by its route; "" is all that match. Default: Policy.
	PolicyFor func(*http.Request) string
	// Key returns the key of a request, for a policy that is named. "" is no key at all, not one that all who have none share: a policy
	// with a key attribute refuses it. An error wraps ErrNoKey if the client is to blame. Default: Attributes form the policy's key. If
	// Attributes is nil, or its map does not contain the key attribute, the key is the client's address, by ClientAddress with
	// TrustedProxies or TrustedNetworks. See also HeaderKey.
	Key func(*http.Request) (string, error)
	// TrustedProxies is how many proxies of your own each request passes, a load balancer among them. Default: 0, X-Forwarded-For is not
	// believed. Too many lets clients choose their address. Too few takes a proxy for the client, so that all clients behind it count as one.
	TrustedProxies int
	// TrustedNetworks have the addresses of your own proxies, and go in place of TrustedProxies: requests may then pass a different number of
	// them, and clients that call the server directly can't choose their address. See headers.Proxies for how the client is found, and
	// headers.PrivateNetworks for proxies in private networks. Default: none.
	TrustedNetworks []netip.Prefix
	// ClientIPHeader is the header in which the trusted proxies report the client's address, such as
	// "Forwarded" or "X-Real-IP". No other is read, because proxies pass those on from the client.
	// Default: X-Forwarded-For.
	ClientIPHeader string
	// Attributes are what policies may match, and make keys of. Default: none if a policy is named, else those of the function Attributes
	// with these too. If the map contains a key attribute with an empty value, the request is refused.
	Attributes func(*http.Request) map[string]string
	// Cost returns the tokens that a request takes of limits that count requests; 0 means 1. Default: 1.
	Cost func(*http.Request) int64
	// Costs returns what a request takes of limits that count other units, by unit, such as output_tokens. Default: nothing.
	Costs func(*http.Request) map[string]int64
	// CheckOnly says that a request takes nothing, and is denied if it would be had it taken: for one that is charged when it is known what it
	// cost. Default: every request takes.
	CheckOnly func(*http.Request) bool
	// InFlight has limits in flight (in_flight) count all requests, but for those with CheckOnly: each is reserved and settled, which takes two calls in place of one. Set it if the
	// policies have such limits, or protect, and the Checker does not tell its policies, as an api.Client. A node does: with it such limits count without this. Default: false.
	InFlight bool
	// MaxWait is how long a request may wait for its turn if a policy has a queue (max_wait or protect). Queues go by the Attributes "tier" and those
	// of fair_by. It does not concern pacers. Default: as long as the policy says; negative: not at all.
	MaxWait time.Duration
	// Failed says whether a status of the handler is a failure, for policies with protect. A panic, and a request that ends before any answer,
	// always are. Default: 429, and 5xx but for 501 and 505.
	Failed func(status int) bool
	// Skip says that a request is not limited at all, and nobody is asked. Default: none is.
	Skip func(*http.Request) bool
	// Headers are the styles in which answers tell of the limit, such that headers.Validate has nothing against them. Default (nil):
	// headers.Default. An empty slice that is not nil is none.
	Headers []headers.Style
	// OnDeny answers a denied request in place of Deny. The fields of Headers are set already.
	OnDeny func(w http.ResponseWriter, r *http.Request, d policy.Decision)
	// FailClosed has the default OnError answer 503, with Retry-After and a problem body, where it would serve the request.
	// It also overrides the FallbackAllow of an api.Client, which OnError sees as policy.ErrUnavailable.
	FailClosed bool
	// OnError handles a request that could not be decided: it answers, or calls next. err is that of Key or of the
	// Checker.
	//
	// Default: what the client is to blame for (ErrNoKey, policy.ErrInvalid) is answered 400, or leaving out a header
	// would be a way around the limit. An error in these Options is answered 500, or a misspelt name would switch the limit off: the
	// policy does not exist (policy.ErrUnknownPolicy) although others do, or it needs another kind of key or cost (policy.ErrMismatch). So is
	// a request that needs the client's address and has none, as on a Unix socket without a trusted proxy. After any
	// other error, which includes policy.ErrNoPolicies, the request is served, without rate limit fields, unless FailClosed. All errors are
	// logged to Logger.
	OnError func(w http.ResponseWriter, r *http.Request, next http.Handler, err error)
	// Logger gets the errors of the default OnError: the 1st, 2nd, 4th, 8th and so on, so that an outage does not fill the log. Errors in
	// these Options have level Error and are counted separately, others have level Warn. Default: errors in these Options are logged to
	// slog.Default, others are dropped. It, or else slog.Default, is also warned once if a proxy is taken for the client.
	Logger *slog.Logger
	// MisspeltAttributes, if set, counts the requests that are keyed by address because Attributes returned other
	// names than the policy's key attribute. The first one is also logged, to Logger or else slog.Default.
	MisspeltAttributes *atomic.Uint64
}

// ErrNoKey is wrapped by the error of a Key that finds nothing to tell the client by.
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
	}
	if o.OnError == nil {
		o.OnError = fail(o.FailClosed, o.Logger)
	}
	return o
}
