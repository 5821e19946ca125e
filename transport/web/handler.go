package web

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// MaxBatch is the largest number of checks in one /v1/check_batch.
const MaxBatch = 1000

// The largest bodies that are read.
const (
	checkBytes  = 64 << 10
	batchBytes  = 1 << 20
	forgetBytes = 4 << 10
	applyBytes  = 8 << 20 // a text of policies, most of it escaped
)

// Limiter decides what this package carries. Both methods are called from many goroutines at once.
type Limiter interface {
	// Check decides one request. The error wraps one of the sentinels of package policy or of the context; any other is
	// taken for a fault of the server.
	Check(ctx context.Context, req policy.Request) (policy.Decision, error)
	// CheckBatch decides the requests and returns as many results, in the same order.
	CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result
}

// Config says what is served beside checks. The zero Config serves checks and health. The functions are called from
// many goroutines at once.
type Config struct {
	// Logger gets the faults of the server, which callers are not told in detail. Default: they are dropped.
	Logger *slog.Logger
	// Ready returns nil if this node takes checks, else the reason. It should not depend on peers or clients. Default:
	// always ready.
	Ready func() error
	// Waits returns what keeps this node from doing its part though it takes checks, for the text of /readyz; "" if all is well. Default: it is not told.
	Waits func() string
	// Metrics answers /metrics. Default: 404.
	Metrics http.Handler
	// OpenAPI answers /openapi.json. Default: 404.
	OpenAPI http.Handler
	// Page answers /ui and all below it. Default: 404.
	Page http.Handler
	// Members returns what /v1/members shows, as a value for encoding/json. Default: 404.
	Members func() any
	// Doctor returns what /v1/doctor shows, as a value for encoding/json. Default: 404.
	Doctor func(ctx context.Context) (any, error)
	// Ring returns what /v1/ring shows, as a value for encoding/json. Default: 404.
	Ring func() any
	// Partitions returns what /v1/ring/partitions shows, as a value for encoding/json. Default: 404.
	Partitions func() any
	// Forget drops a member from the cluster's list, for POST /v1/members/forget. The caller is told the text of the error:
	// known says that there is such a member, so that something else is in the way. Default: 404.
	//
	// Deprecated: Use ForgetMember, which is told who asks.
	Forget func(member string) (known bool, err error)
	// ForgetMember is Forget with the context of the call, which says who asks (access.WhoOf). It goes before Forget.
	ForgetMember func(ctx context.Context, member string) (known bool, err error)
	// Policies are what is served below /v1/policies. Default: 404.
	Policies Policies
	// Limits is what is served below /v1/limits. Default: 404.
	Limits LimitsStore
	// APIKeys is what is served at /v1/api-keys. Default: 404.
	APIKeys APIKeyStore
	// Auth is how gateways are answered at /v1/auth. Default: 404.
	Auth *AuthConfig
	// Leases returns what /v1/leases shows, as a value for encoding/json. Default: 404.
	Leases func() any
	// Usage returns what /v1/usage shows of the key of a request, as a value for encoding/json. Default: 404.
	Usage func(ctx context.Context, req policy.Request) (any, error)
	// Why returns what /v1/why shows of a denial, as a value for encoding/json: to a tenant, unless that is empty. Default: 404.
	Why func(ctx context.Context, id policy.DenialID, tenant string) (any, error)
	// Differences returns what /v1/differences shows, as a value for encoding/json. Default: 404.
	Differences func() any
	// Audit returns what /v1/audit shows: the first most changes after a time, 0 for as many as it likes, as a value for encoding/json. Default: 404.
	Audit func(ctx context.Context, after time.Time, most int) any
	// ForgetKey removes what is kept about a customer, for POST /v1/keys/forget, and returns what that was, as a value for encoding/json: about
	// one key of a policy, or about all keys with a value of an attribute. Default: 404.
	ForgetKey func(ctx context.Context, k KeyToForget) (any, error)
	// Tokens are what is served below /v1/tokens. Default: 404.
	Tokens Tokens
	// Breakers are what is served at /v1/breakers and below. Default: 404.
	Breakers Breakers
	// Upgrade is served at /v1/upgrade and below. Default: 404.
	Upgrade Upgrade
	// Reservations are what is served at /v1/reserve, /v1/begin, /v1/extend, /v1/settle and /v1/cancel. Default: 404.
	Reservations door.Reservations
}

// Handler returns the handler of all routes, which is safe for concurrent use. Without a limiter it serves no checks. It panics if
// headers.Validate has something against the Headers of Auth.
func Handler(lim Limiter, cfg Config) http.Handler {
	h, _ := newHandler(lim, cfg)
	return h
}

// Routes returns what Handler serves, as patterns of net/http without methods, so that a program can say who may ask for each.
func Routes(lim Limiter, cfg Config) []string {
	_, mux := newHandler(lim, cfg)
	return mux.paths
}

// routes is a mux that knows its paths.
type routes struct {
	http.ServeMux
	paths []string
}

// handle adds a handler for a path, whatever the method.
func (m *routes) handle(path string, h http.Handler) {
	m.Handle(path, h)
	m.paths = append(m.paths, path)
}

// add adds a handler for each method of a path, and an answer for all others.
func (m *routes) add(path string, byMethod map[string]http.HandlerFunc) {
	for method, h := range byMethod {
		m.Handle(method+" "+path, h)
	}
	m.handle(path, refuseMethod(slices.Sorted(maps.Keys(byMethod))...))
}

func newHandler(lim Limiter, cfg Config) (http.Handler, *routes) {
	s := &server{lim: lim, log: cfg.Logger}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	mux := new(routes)
	var keyed http.Handler
	route := func(method, path string, h http.HandlerFunc) { mux.add(path, map[string]http.HandlerFunc{method: h}) }
	if lim != nil {
		route(http.MethodPost, "/v1/check", s.check)
		route(http.MethodPost, "/v1/wait", s.wait)
		route(http.MethodPost, "/v1/check_batch", s.checkBatch)
	}
	if cfg.Reservations != nil {
		s.reservations(route, cfg.Reservations)
	}
	if cfg.Auth != nil {
		auth := s.auth(*cfg.Auth)
		mux.handle("/v1/auth", auth)
		mux.handle("/v1/auth/{policy}", auth)
	}
	route(http.MethodGet, "/livez", s.health(nil, nil))
	route(http.MethodGet, "/readyz", s.health(cfg.Ready, cfg.Waits))
	if cfg.Metrics != nil {
		route(http.MethodGet, "/metrics", cfg.Metrics.ServeHTTP)
	}
	if cfg.OpenAPI != nil {
		route(http.MethodGet, "/openapi.json", cfg.OpenAPI.ServeHTTP)
	}
	if cfg.Page != nil {
		mux.handle("/ui", cfg.Page)
		mux.handle("/ui/", cfg.Page)
	}
	if cfg.Members != nil {
		route(http.MethodGet, "/v1/members", s.view(cfg.Members))
	}
	if cfg.Doctor != nil {
		route(http.MethodGet, "/v1/doctor", s.doctor(cfg.Doctor))
	}
	if cfg.Ring != nil {
		route(http.MethodGet, "/v1/ring", s.view(cfg.Ring))
	}
	if cfg.Partitions != nil {
		route(http.MethodGet, "/v1/ring/partitions", s.view(cfg.Partitions))
	}
	if cfg.ForgetMember == nil && cfg.Forget != nil {
		cfg.ForgetMember = func(_ context.Context, member string) (bool, error) { return cfg.Forget(member) }
	}
	if cfg.ForgetMember != nil {
		route(http.MethodPost, "/v1/members/forget", s.forget(cfg.ForgetMember))
	}
	if cfg.Policies != nil {
		s.policies(route, cfg.Policies)
	}
	if cfg.Limits != nil {
		keyed = s.limits(mux, cfg.Limits)
		mux.paths = append(mux.paths, limitsPath)
	}
	if cfg.APIKeys != nil {
		s.apiKeys(mux, cfg.APIKeys)
	}
	if cfg.Leases != nil {
		route(http.MethodGet, "/v1/leases", s.view(cfg.Leases))
	}
	if cfg.Usage != nil {
		route(http.MethodGet, "/v1/usage", s.usage(cfg.Usage))
	}
	if cfg.Why != nil {
		route(http.MethodGet, "/v1/why", s.why(cfg.Why))
	}
	if cfg.Differences != nil {
		route(http.MethodGet, "/v1/differences", s.view(cfg.Differences))
	}
	if cfg.Audit != nil {
		route(http.MethodGet, "/v1/audit", s.audit(cfg.Audit))
	}
	if cfg.ForgetKey != nil {
		route(http.MethodPost, "/v1/keys/forget", s.forgetKey(cfg.ForgetKey))
	}
	if cfg.Breakers != nil {
		s.breakers(route, cfg.Breakers)
	}
	if cfg.Upgrade != nil {
		s.upgrade(route, cfg.Upgrade)
	}
	if cfg.Tokens != nil {
		s.tokens(route, mux.add, cfg.Tokens)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, http.StatusNotFound, "not_found", "no such path: checks go to POST /v1/check")
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if keyed != nil && strings.HasPrefix(r.URL.EscapedPath(), limitsPath) {
			keyed.ServeHTTP(w, r) // the mux would take keys for directories
			return
		}
		mux.ServeHTTP(w, r)
	}), mux
}

// refuseMethod returns a handler for the methods that a path does not have.
func refuseMethod(methods ...string) http.Handler {
	allowed := strings.Join(methods, ", ")
	if slices.Contains(methods, http.MethodGet) {
		allowed = strings.Replace(allowed, http.MethodGet, "GET, HEAD", 1)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Allow", allowed)
		refuse(w, http.StatusMethodNotAllowed, "method_not_allowed", "this path wants "+strings.Join(methods, " or "))
	})
}
