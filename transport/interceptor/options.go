package interceptor

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
)

// A Checker decides calls. Check is called concurrently, with the context of the gRPC call.
type Checker interface {
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
}

// Options configures an interceptor. The zero value works. Methods are full names, such as
// "/shop.v1.Orders/Place". The functions are called concurrently.
type Options struct {
	// Policy names the policy to apply. Unless Attributes form the key, the policy should have one
	// key attribute, or none if Key returns "". Default: all policies that match the call's
	// Attributes.
	Policy string
	// PolicyFor selects the policy per method. "" selects all matching policies. Default: Policy.
	PolicyFor func(method string) string
	// Key returns the call's key for a named policy. It must not modify md. "" means no key, not a
	// shared one, so a policy with a key attribute rejects the call. An error should wrap ErrNoKey
	// if the caller is at fault; its text is then sent to the caller. See also MetadataKey.
	//
	// Default: Attributes form the policy's key. If Attributes is nil or omits the key attribute,
	// the key is the caller's address, or its /64 for IPv6. Behind a proxy, set TrustedNetworks or
	// TrustedProxies.
	Key func(ctx context.Context, method string, md metadata.MD) (string, error)
	// TrustedNetworks contain the addresses of your own proxies, each of which appends its peer's
	// address to the metadata x-forwarded-for, as Envoy and nginx do. See headers.Proxies for how
	// the caller is found. By default the metadata is ignored.
	TrustedNetworks []netip.Prefix
	// TrustedProxies is the number of such proxies that each call passes. Set it in place of
	// TrustedNetworks. Too high a number lets callers forge their address.
	TrustedProxies int
	// ClientIPHeader is the metadata in which the trusted proxies report the caller's address, such as
	// "forwarded" or "x-real-ip". No other is read. Without TrustedNetworks or TrustedProxies, it is
	// believed only from a peer with a private address. Default: x-forwarded-for.
	ClientIPHeader string
	// Attributes returns the values that policies match on and form keys from. A call with an empty
	// key attribute is rejected. They extend or replace those of the function Attributes,
	// with the trusted proxies above.
	Attributes func(ctx context.Context, method string, md metadata.MD) map[string]string
	// Cost returns the call's cost for limits that count requests. 0 means 1, the default. message
	// is the request of a unary call, nil when a stream opens, or with PerMessage a received
	// message.
	Cost func(ctx context.Context, method string, message any) int64
	// Costs returns the call's cost in other units, such as output_tokens. message is as for Cost.
	// Default: none.
	Costs func(ctx context.Context, method string, message any) map[string]int64
	// CheckOnly reports whether calls of a method are checked without consuming tokens. They are
	// still denied if the tokens are not available. Use it for calls that are charged later, when
	// their cost is known.
	CheckOnly func(method string) bool
	// CountIf, if set, counts only the calls for whose result it returns true, such as an error with
	// the code UNAUTHENTICATED. err is nil after a success. Every call is reserved before its handler
	// runs, so that parallel attempts cannot pass the limit, and one that does not count is refunded
	// when the handler returns. A panic, a call that ends before any response, and the messages of
	// PerMessage always count.
	CountIf func(err error) bool
	// InFlight reserves and settles every call except those with CheckOnly. By default that happens
	// only if the policies use in_flight or protect, which takes an api.Client one more round trip to
	// find out.
	InFlight bool
	// MaxWait is how long a call or message may wait in the queue of a policy with max_wait or
	// protect. Queues are ordered by the attribute "tier" and those in fair_by. MaxWait does not
	// affect pacers. Zero uses the policy's limit, and a negative value disables queueing.
	MaxWait time.Duration
	// Failed reports whether the handler's error counts as a failure for policies with protect. A
	// panic, or a call that ends before any response, always counts. Default: UNAVAILABLE,
	// DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, INTERNAL, DATA_LOSS and UNKNOWN, which includes errors
	// without a status.
	Failed func(err error) bool
	// PerMessage charges every message that a stream receives, in addition to opening the stream. A
	// server-streaming call, which has one request, is then charged twice. The handler gets each
	// message once it is allowed. A denial ends the stream: RecvMsg returns it, the handler's
	// context is cancelled, and the caller gets the denial whatever the handler returns.
	PerMessage bool
	// Skip reports whether calls of a method bypass the limiter. Default: Health, because an
	// orchestrator would treat a denied health check as a failure. Reflection is not skipped, since
	// it is expensive and open to anyone.
	Skip func(method string) bool
	// FailClosed makes the default OnError return UNAVAILABLE with RetryInfo instead of serving the
	// call. It also overrides the FallbackAllow of an api.Client, which OnError sees as
	// policy.ErrUnavailable.
	FailClosed bool
	// Authenticate returns UNAVAILABLE for every call that cannot be decided, even if OnError would serve
	// it. By default that applies only to calls of which the policies require an API key. See IdentityOf.
	Authenticate bool
	// OnError handles a call or message that could not be decided. err comes from Key or the
	// Checker. If OnError returns nil, the call is served. Otherwise it fails with that error,
	// which should be a status error. The default logs to Logger and acts as follows:
	//
	//   - Caller errors (ErrNoKey, policy.ErrInvalid) are INVALID_ARGUMENT. Otherwise omitting
	//     metadata would bypass the limit. UNAUTHENTICATED would make clients fetch a new access
	//     token.
	//   - Configuration errors are INTERNAL. Otherwise a misspelt name would disable the limit.
	//     They are an unknown policy while others exist (policy.ErrUnknownPolicy), and a policy
	//     that needs another kind of key or cost (policy.ErrMismatch).
	//   - After any other error, including policy.ErrNoPolicies, the call is served without rate
	//     limit metadata, unless FailClosed is set.
	OnError func(ctx context.Context, method string, err error) error
	// Logger receives the errors of the default OnError. Only the 1st, 2nd, 4th, 8th and so on are
	// logged, so that an outage does not flood the log. Caller errors and configuration errors are
	// each counted separately. The latter have level Error, and others Warn. If Logger is nil,
	// configuration errors go to slog.Default and others are discarded.
	Logger *slog.Logger
	// MisspeltAttributes, if set, counts the calls that are keyed by address because Attributes returned other
	// names than the policy's key attribute. The first one is also logged, to Logger or else slog.Default.
	MisspeltAttributes *atomic.Uint64
}

// ErrNoKey is wrapped by the error of an Options.Key that cannot identify the caller.
var ErrNoKey = errors.New("no key")

// Health reports whether method belongs to gRPC's health service, grpc.health.v1.Health.
func Health(method string) bool { return strings.HasPrefix(method, "/grpc.health.v1.Health/") }

func (o *Options) proxies() headers.Proxies {
	return headers.Proxies{Number: o.TrustedProxies, Networks: o.TrustedNetworks, Header: o.ClientIPHeader}
}

// withDefaults sets all nil functions except Key, Attributes, Cost, Costs, CheckOnly and CountIf.
func (o Options) withDefaults() Options {
	if o.PolicyFor == nil {
		name := o.Policy
		o.PolicyFor = func(string) string { return name }
	}
	if o.Failed == nil {
		o.Failed = isFailure
	}
	if o.Skip == nil {
		o.Skip = Health
	}
	if o.OnError == nil {
		o.OnError = defaultOnError(o.FailClosed || o.Authenticate, o.Logger)
	}
	return o
}
