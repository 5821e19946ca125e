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

// Checker decides. It is called from many goroutines at once, with the context of the call that it decides.
type Checker interface {
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
}

// Options say what is limited. All have a default. Methods are full ones, such as "/shop.v1.Orders/Place". The functions are called from many
// goroutines at once.
type Options struct {
	// Policy names the policy that applies. It should have one key attribute, or none if Key returns "", unless Attributes make the key.
	// Default: all policies that match what is known about the call, which is Attributes.
	Policy string
	// PolicyFor names the policy of a method; "" is all that match. Default: Policy.
	PolicyFor func(method string) string
	// Key returns the key of a call, for a policy that is named, from its context and its metadata, which it must not change. "" is no key
	// at all, not one that all who have none share: a policy with a key attribute refuses it. An error wraps ErrNoKey if the caller is to
	// blame, who is told its text. Default: Attributes form the policy's key. If Attributes is nil, or its map does not contain the key
	// attribute, the key is the caller's address, by PeerAddress; behind a proxy that is the proxy's, unless TrustedNetworks or TrustedProxies is
	// set. See also MetadataKey.
	Key func(ctx context.Context, method string, md metadata.MD) (string, error)
	// TrustedNetworks have the addresses of your own proxies, each of which appends to the metadata x-forwarded-for whom it was called by, as Envoy
	// and nginx do. See headers.Proxies for how the caller is found. Default: none, the metadata is not believed.
	TrustedNetworks []netip.Prefix
	// TrustedProxies is how many such proxies each call passes, if TrustedNetworks is empty. Too many lets callers choose their address. Default: 0.
	TrustedProxies int
	// ClientIPHeader is the metadata in which the trusted proxies report the caller's address, such as
	// "forwarded" or "x-real-ip". No other is read. Default: x-forwarded-for.
	ClientIPHeader string
	// Attributes are what policies may match, and make keys of. Default: none if a policy is named, else those of the function Attributes. If
	// the map contains a key attribute with an empty value, the call is refused.
	Attributes func(ctx context.Context, method string, md metadata.MD) map[string]string
	// Cost returns the tokens that a call takes of limits that count requests; 0 means 1. message is the request of a unary call, nil of a
	// stream that opens, and with PerMessage a message that it received. Default: 1.
	Cost func(ctx context.Context, method string, message any) int64
	// Costs returns what a call takes of limits that count other units, by unit, such as output_tokens. message is that of Cost. Default:
	// nothing.
	Costs func(ctx context.Context, method string, message any) map[string]int64
	// CheckOnly says that the calls of a method take nothing, and are denied if they would be had they taken: for those that are charged when it
	// is known what they cost. Default: every call takes.
	CheckOnly func(method string) bool
	// InFlight has limits in flight (in_flight) count all calls, but for those with CheckOnly: each is reserved and settled, which takes two calls in place of one. Set it if the
	// policies have such limits, or protect, and the Checker does not tell its policies, as an api.Client. A node does: with it such limits count without this. Default: false.
	InFlight bool
	// MaxWait is how long a call or message may wait for its turn if a policy has a queue (max_wait or protect). Queues go by the Attributes "tier" and those
	// of fair_by. It does not concern pacers. Default: as long as the policy says; negative: not at all.
	MaxWait time.Duration
	// Failed says whether an error of the handler is a failure, for policies with protect. A panic, and a call that ends before any answer, always
	// are. Default: UNAVAILABLE, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, INTERNAL, DATA_LOSS and UNKNOWN, which is any error without a status.
	Failed func(err error) bool
	// PerMessage has every message that a stream receives cost as well, beside its opening. The handler gets a message when it is paid
	// for. One that is denied ends the stream with the denial: the handler gets it from RecvMsg, its context is done, and whatever it
	// returns the caller is told of the denial. A method with one request, such as a server stream, then costs two.
	PerMessage bool
	// Skip says that the calls of a method are not limited at all, and nobody is asked. Default: Health, since an orchestrator that is
	// denied takes the server for ill. Reflection is limited like all else: it is open to anybody and not cheap.
	Skip func(method string) bool
	// FailClosed has the default OnError refuse with UNAVAILABLE and RetryInfo where it would serve the call.
	// It also overrides the FallbackAllow of an api.Client, which OnError sees as policy.ErrUnavailable.
	FailClosed bool
	// OnError says what becomes of a call, or a message, that could not be decided: it is served if OnError returns nil, else refused
	// with that error, which should be one of package status. err is that of Key or of the Checker.
	//
	// Default: what the caller is to blame for (ErrNoKey, policy.ErrInvalid) is INVALID_ARGUMENT, or leaving out metadata would be a way
	// around the limit, and not UNAUTHENTICATED, for which clients fetch a new token. An error in these Options is INTERNAL, or a misspelt name
	// would switch the limit off: the policy does not exist (policy.ErrUnknownPolicy) although others do, or it needs another kind of key or cost
	// (policy.ErrMismatch). After any other error, which includes policy.ErrNoPolicies, the call is served, without metadata about limits, unless
	// FailClosed. All errors are logged to Logger.
	OnError func(ctx context.Context, method string, err error) error
	// Logger gets the errors of the default OnError: the 1st, 2nd, 4th, 8th and so on, so that an outage does not fill the log. Errors in
	// these Options have level Error and are counted separately, others have level Warn. Default: errors in these Options are logged to
	// slog.Default, others are dropped.
	Logger *slog.Logger
	// MisspeltAttributes, if set, counts the calls that are keyed by address because Attributes returned other
	// names than the policy's key attribute. The first one is also logged, to Logger or else slog.Default.
	MisspeltAttributes *atomic.Uint64
}

// ErrNoKey is wrapped by the error of a Key that finds nothing to tell the caller by.
var ErrNoKey = errors.New("no key")

// Health says whether a method is of gRPC's health service, grpc.health.v1.Health.
func Health(method string) bool { return strings.HasPrefix(method, "/grpc.health.v1.Health/") }

func (o *Options) proxies() headers.Proxies {
	return headers.Proxies{Number: o.TrustedProxies, Networks: o.TrustedNetworks, Header: o.ClientIPHeader}
}

// withDefaults returns the options with all functions set but Key, Attributes, Cost, Costs and CheckOnly.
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
		o.OnError = fail(o.FailClosed, o.Logger)
	}
	return o
}
