package limit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"syscall"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/single"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// A Limiter limits requests. Create it with New. All methods are safe for concurrent use.
type Limiter struct {
	// The results of NamedRate share these fields.
	backend       Backend
	node          *node.Node      // nil with Config.Remote or Config.Using
	standby       *single.Limiter // counts during an outage, or nil without Config.FailLocal
	failClosed    bool
	mayFailOpen   bool // the backend may be a client whose Fallback contradicts failClosed
	announced     *announcedNames
	waiters       *waiters
	routeDefaults middleware.Options // for Limit
	routeNames    *routeNames
	drainTimeout  time.Duration

	policy      string    // for Allow, and for a Check by key; may be ""
	rate        *codeRate // sent with each request for policy, or nil if the backend has that policy
	named       bool      // Config names the policy, so that no others are matched
	hasNoLimits bool
	middleware  func(http.Handler) http.Handler
	closers     []func() error
}

// New returns a Limiter that is ready for requests. In a cluster it first waits for the other members,
// for at most Cluster.JoinTimeout. If cfg is invalid, the error wraps ErrConfig.
func New(cfg Config) (*Limiter, error) {
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	networks, err := headers.ParseNetworks(cfg.TrustedNetworks)
	if err = errors.Join(cfg.validate(), err); err != nil {
		return nil, invalid(err)
	}
	l := &Limiter{policy: cfg.Policy, named: cfg.Policy != "" || cfg.Rate != "", hasNoLimits: cfg.hasNoLimits()}
	l.drainTimeout = cmp.Or(cfg.DrainTimeout, defaultDrainTimeout)
	l.waiters = newWaiters()
	l.failClosed = cfg.FailClosed
	l.mayFailOpen = cfg.FailClosed && cfg.Using != nil
	l.announced = new(announcedNames)
	l.routeNames = &routeNames{log: cfg.Logger}
	if cfg.isEmbedded() && !reflect.ValueOf(cfg.Remote).IsZero() {
		return nil, invalid(errors.New("there are no Remote.Endpoints, so each process would count alone: " +
			"set them, or leave Remote unset"))
	}
	switch {
	case !cfg.isEmbedded():
		err = l.connect(&cfg)
	case cfg.hasWindows():
		err = l.embedWindows(cfg)
	default:
		err = l.embed(&cfg)
	}
	if err == nil && cfg.Header != "" && l.policy == "" {
		err = errHeaderNeedsPolicy
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		err = fmt.Errorf("%w; to share the cluster of another limiter in this process, call its NamedRate, "+
			"or set Using to its Node", err)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}

	l.closers = append(l.closers, l.waiters.close) // runs first
	if cfg.FailClosed {
		l.announced.announce(l.backend, l.policy)
	}
	_, isClient := l.backend.(*api.Client)
	l.routeDefaults = middleware.Options{
		TrustedNetworks: networks, TrustedProxies: cfg.TrustedProxies, ClientIPHeader: cfg.ClientIPHeader,
		FailClosed: cfg.FailClosed, Logger: cfg.Logger,
	}
	opt := l.routeDefaults
	opt.CountIf = cfg.CountIf
	opt.Authenticate = cfg.Authenticate
	opt.InFlight = cfg.InFlight && isClient // other backends know their policies, or have no slots
	if l.named || cfg.Header != "" {
		opt.Policy = l.policy
	}
	if cfg.Header != "" {
		opt.Key = middleware.HeaderKey(cfg.Header)
	}
	if l.rate != nil {
		l.middleware = l.route(l.rate.forRequest, fixed, opt, l.ratesFailClosed())
		return l, nil
	}
	opt.Attributes = cfg.Attributes
	l.middleware = middleware.New(l.backend, opt)
	return l, nil
}

func invalid(err error) error { return fmt.Errorf("%w: %w", ErrConfig, err) }

// Handler returns a handler that passes admitted requests to next, and answers the others with status 429
// and Retry-After. Responses carry rate limit headers. Its signature is that of middleware in chi and
// most other routers. It panics if the Config has no limits.
func (l *Limiter) Handler(next http.Handler) http.Handler {
	if l.hasNoLimits {
		panic(errNoLimits)
	}
	return l.middleware(next)
}

// IdentityOf returns the user, tenant and tier of the API key that Handler has verified. ctx is the
// context of the request. It reports false if no key was verified.
func IdentityOf(ctx context.Context) (Identity, bool) { return middleware.IdentityOf(ctx) }

var errNoPolicy = fmt.Errorf("%w: set Config.Policy to the policy that the key belongs to", policy.ErrInvalid)

// Allow reports whether one request for a key may proceed now, and counts it if so. An unreachable
// node is not an error: see Config.FailClosed. The error says that the key is empty or the policy
// unknown, that the Limiter is closed, or that ctx has ended. For further rates, see NamedRate.
func (l *Limiter) Allow(ctx context.Context, key string) (bool, error) {
	if l.hasNoLimits {
		return false, errNoLimits
	}
	if l.policy == "" {
		return false, errNoPolicy
	}
	if l.rate == nil && !l.mayFailOpen {
		return l.backend.Allow(ctx, l.policy, key)
	}
	d, err := l.Check(ctx, Request{Policy: l.policy, Key: key, NoWait: true})
	return d.Allowed, err
}

// Check is Allow for a request with a cost or attributes, or if you need to know what remains and when to
// retry. If the request names no policy, Config.Policy applies.
func (l *Limiter) Check(ctx context.Context, req Request) (Decision, error) {
	if l.hasNoLimits && req.Limit == nil {
		return Decision{}, errNoLimits
	}
	if req.Policy == "" && (req.Key != "" || req.Parts != nil || l.named) {
		req.Policy = l.policy
	}
	l.addRate(&req)
	if req.Limit != nil {
		return l.checkRate(ctx, &req)
	}
	d, err := l.backend.Check(ctx, req)
	if l.mayFailOpen && isOutage(&d, err) {
		denyIfDegraded(&d)
	}
	return d, err
}

// addRate adds the Limiter's rate to a request for its name, so that the backend needs no policy.
func (l *Limiter) addRate(req *Request) {
	if l.rate != nil && req.Policy == l.policy && req.Limit == nil {
		req.Limit = &l.rate.shortest
		req.Longer = l.rate.longer
	}
}

// Node returns the node in this process, or nil with Remote or Using. Pass it to package
// cmd/drossel/admin to serve the dashboard, metrics and the admin API. Daemons serve their own.
func (l *Limiter) Node() *node.Node { return l.node }

// Close hands this process's counts off to the other members, unless that stalls for 20 s, and stops
// the Limiter. Call it before the program exits, or the other members treat the exit as a crash. A
// deferred call does not run on SIGTERM: use Run, or handle the signal. Close may be called more than
// once, and does not close Config.Using.
func (l *Limiter) Close() (err error) {
	for _, closer := range slices.Backward(l.closers) {
		err = errors.Join(err, closer())
	}
	return err
}
