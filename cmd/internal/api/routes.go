package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/doctor"
	"github.com/drossel-dev/drossel/cmd/internal/openapi"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/metrics"
	"github.com/drossel-dev/drossel/node/page"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

// Admin serves the routes of one node. Node and Logger are required.
type Admin struct {
	Node   *node.Node
	Logger *slog.Logger
	// HasOwnToken is set if the node has an admin token besides the cluster's, so nobody can be locked out.
	HasOwnToken bool
	// Proxies are the trusted networks. A block that overlaps them needs force.
	Proxies []netip.Prefix
	// Diskless is set for a node that must accept nothing that a restart would lose. It returns why the node
	// cannot apply the policies. Such a node stores no API keys and customers either, but still removes them.
	Diskless func(*policy.Set) error
	// LacksWebhook is set for a node that must refuse an edit which adds notifications.
	LacksWebhook bool
	// SuspensionGap, if set, returns why suspending a customer does not stop all their requests, or "".
	SuspensionGap func() string
}

// Size limits of request bodies.
const (
	tiny   = 4 << 10
	small  = 8 << 10
	medium = 64 << 10
	// maxOverride is for a body with one override or its key, and maxBatch for many, most of which are small.
	maxOverride = 2*policy.MaxStoredBytes + 1<<10
	maxBatch    = 4 << 20
)

// Routes returns the routes of operators. It does not call the node.
func (a *Admin) Routes() []web.Route {
	routes := slices.Concat(a.clusterRoutes(), a.policyRoutes(), a.breakerRoutes(), a.blockRoutes(), a.tokenRoutes(),
		a.overrideRoutes(), a.apiKeyRoutes(), a.customerRoutes(), a.usageRoutes(), a.enforcementRoutes())
	for i, route := range routes {
		routes[i].Serve = func(w http.ResponseWriter, r *http.Request) error { return withStatus(route.Serve(w, r)) }
	}
	return routes
}

// Roles returns the roles of all routes of this package.
func Roles() access.Routes {
	return web.Roles(append(new(Admin).Routes(), DifferencesRoute[struct{}](nil)))
}

// Config returns the configuration of a handler with all routes other than checks and reservations. The
// caller may add collectors to the registry behind /metrics. probe names the node's certificates.
func (a *Admin) Config(probe *doctor.Probe) (web.Config, *prometheus.Registry) {
	n, registry := a.Node, prometheus.NewRegistry()
	registry.MustRegister(metrics.NewCollector(n), doctor.NewCollector(n, probe), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return web.Config{
		Logger:   a.Logger,
		Ready:    n.Ready,
		Waits:    func() string { return n.Status().Waits },
		Metrics:  promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true}),
		OpenAPI:  http.HandlerFunc(openapi.Serve),
		Page:     page.Handler(n),
		Resetter: access.Changes{Node: n},
		Pauser:   access.Changes{Node: n},
		Routes:   a.Routes(),
	}, registry
}

// withStatus maps the errors of a node that the caller has caused to those of package web.
func withStatus(err error) error {
	isAny := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	_, hasUnsupportedFields := errors.AsType[*node.UnknownWordsError](err)
	switch {
	case isAny(node.ErrNoEdition, node.ErrNotBlocked, node.ErrUnknownDenial):
		return fmt.Errorf("%w: %w", web.ErrNotFound, err)
	case isAny(node.ErrNoToken, node.ErrNotMember):
		return policy.ErrorFromText(web.ErrNotFound, err.Error())
	case isAny(policy.ErrLoss):
		return policy.ErrorFromText(errors.Join(web.ErrConflict, policy.ErrLoss), err.Error())
	case isAny(node.ErrTokenInUse, node.ErrCannotFinalize, policy.ErrTopUpConflict), hasUnsupportedFields:
		return conflict(err)
	}
	return err
}

// conflict gives err the status 409, whatever else it wraps.
func conflict(err error) error { return policy.ErrorFromText(web.ErrConflict, err.Error()) }

// invalid returns an error with the status 400.
func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %w", policy.ErrInvalid, fmt.Errorf(format, args...))
}

// view adapts a method of the node that takes no argument and cannot fail.
func view[Out any](get func() Out) func(*http.Request) (Out, error) {
	return func(*http.Request) (Out, error) { return get(), nil }
}

// query is like view for a method that asks other nodes.
func query[Out any](get func(context.Context) Out) func(*http.Request) (Out, error) {
	return func(r *http.Request) (Out, error) { return get(r.Context()), nil }
}

// parseExpiry parses the field expires_at. If it is absent, the result is the zero time.
func parseExpiry(text *string) (t time.Time, err error) {
	if text != nil {
		if t, err = policy.ParseExpiry(*text); err != nil {
			err = invalid("expires_at: %w", err)
		}
	}
	return t, err
}
