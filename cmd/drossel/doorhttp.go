package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/metrics"
	"github.com/drossel-dev/drossel/node/page"
	"github.com/drossel-dev/drossel/node/strict"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// openHTTP makes a server of HTTP, whose callers pass a hook.
func (f *serveFlags) openHTTP(d *doors, n *node.Node, shared *strict.Client, hook door.Authenticate) *http.Server {
	h := web.Handler(d.limiter(door.HTTP, n), f.webConfig(d, n, shared))
	s := web.Server(door.Handler(d.traces.Hook(hook), h), f.node.Logger)
	if f.access.tls.from != nil {
		withSessions(s, f.node.Logger)
	}
	withCallers(s)
	return s
}

// webConfig says what is served beside checks.
func (f *serveFlags) webConfig(d *doors, n *node.Node, shared *strict.Client) web.Config {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.NewCollector(n), d.counts, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(f.access.metrics(d)...)
	registry.MustRegister(d.shares.metrics()...)
	if d.envoyOld != nil {
		registry.MustRegister(d.envoyOld)
	}
	if shared != nil {
		registry.MustRegister(shared)
	}
	cfg := web.Config{
		Logger:  f.node.Logger,
		Ready:   n.Ready,
		Waits:   func() string { return n.Status().Waits },
		Metrics: promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true}),
		Members: func() any { return n.Members(context.Background()) },
		Ring:    func() any { return n.Ring() },
		Leases:  func() any { return n.Leases(context.Background()) },

		Usage:       func(ctx context.Context, req policy.Request) (any, error) { return n.Usage(ctx, req) },
		Differences: func() any { return d.envoyOld.report(n.Name()) },

		Partitions: func() any { return n.Partitions() },
		Doctor:     examineCluster(n),
		Policies:   livePolicies{n},
		Limits:     n,
		Page:       page.Handler(n),
		APIKeys:    n,
		Breakers:   liveBreakers{n},
		Tokens:     liveTokens{n, len(f.access.own) > 0},

		Reservations: d.reservations(door.HTTP, reserving(n), n),
		ForgetKey: func(ctx context.Context, k web.KeyToForget) (any, error) {
			return n.ForgetKey(ctx, node.KeyToForget(k))
		},
		Why: func(ctx context.Context, id policy.DenialID, tenant string) (any, error) {
			r, err := n.Why(ctx, id, tenant)
			if errors.Is(err, node.ErrUnknownDenial) {
				err = fmt.Errorf("%w: %w", web.ErrNotFound, err)
			}
			return r, err
		},
		Audit: func(ctx context.Context, after time.Time, most int) any { return n.Audit(ctx, after, most) },
		ForgetMember: func(ctx context.Context, member string) (known bool, err error) {
			err = n.ForgetMemberContext(ctx, member)
			return !errors.Is(err, node.ErrNotMember), err
		},
	}
	if lim := d.limiter(door.Auth, n); lim != nil {
		cfg.Auth = f.auth.config(lim, d.styles)
	}
	return cfg
}
