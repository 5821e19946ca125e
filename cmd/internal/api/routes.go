package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/doctor"
	"github.com/drossel-dev/drossel/cmd/internal/openapi"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/metrics"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/node/page"
	"github.com/drossel-dev/drossel/node/store"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

// Routes connects the HTTP routes other than checks to a node. The caller may add collectors to the
// registry behind /metrics. hasOwnToken is whether the node has an admin token in addition to the
// cluster's. probe names its certificates, if it has any.
func Routes(n *node.Node, hasOwnToken bool, probe *doctor.Probe) (web.Config, *prometheus.Registry) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.NewCollector(n), doctor.NewCollector(n, probe), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return web.Config{
		Ready:   n.Ready,
		Waits:   func() string { return n.Status().Waits },
		Metrics: promhttp.HandlerFor(registry, promhttp.HandlerOpts{EnableOpenMetrics: true}),
		Members: func() any { return n.Members(context.Background()) },
		Ring:    func() any { return n.Ring() },
		Leases:  func() any { return n.Leases(context.Background()) },

		Usage: func(ctx context.Context, req policy.Request) (any, error) { return n.Usage(ctx, req) },
		UsageHistory: func(ctx context.Context, q web.HistoryQuery) (any, error) {
			return n.UsageHistory(ctx, overview.HistoryQuery{
				Policy: q.Policy, From: q.From, Until: q.Until, Subject: q.Subject, By: q.By, Unusual: q.Unusual,
			})
		},

		Partitions:         func() any { return n.Partitions() },
		Doctor:             examine(n, doctor.FindingsOnly),
		DoctorWithPolicies: examine(n, doctor.WithPolicies),
		DoctorWithCharges:  examine(n, doctor.WithCharges),
		Policies:           policyAPI{n},
		Limits:             n,
		OpenAPI:            http.HandlerFunc(openapi.Serve),
		Page:               page.Handler(n),
		APIKeys:            n,
		AddCredits:         n.AddCredits,
		Resetter:           access.Resetter(n, n),
		Pauser:             access.Pauser(n, n),
		Breakers:           breakerAPI{n},
		Blocks:             Blocks(n, nil),
		Upgrade:            upgradeAPI{n},
		Tokens:             tokenAPI{n, hasOwnToken},

		Customers:     n.Customers(),
		Customer:      func(ctx context.Context, id string) (any, error) { return n.Customers().Get(ctx, id) },
		EraseCustomer: func(ctx context.Context, id string) (any, error) { return n.Customers().Erase(ctx, id) },

		Backup: func(ctx context.Context, w io.Writer) error {
			_, err := store.Backup(ctx, n, w)
			return err
		},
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
		Audit: func(ctx context.Context, after time.Time, limit int) any { return n.Audit(ctx, after, limit) },
		ForgetMember: func(ctx context.Context, member string) (known bool, err error) {
			err = n.ForgetMemberContext(ctx, member)
			return !errors.Is(err, node.ErrNotMember), err
		},
	}, registry
}

// examine returns the handler of /v1/doctor.
func examine(n *node.Node, detail doctor.Detail) func(context.Context) (any, error) {
	return func(ctx context.Context) (any, error) {
		members, err := n.Examine(ctx)
		if err != nil {
			return nil, err
		}
		policies := doctor.Policies{Name: n.PolicyStatus().Name, Set: n.Policies()}
		report := doctor.OfCluster(members, policies, n.Stats().ClusterVersion)
		report.Trim(detail)
		return report, nil
	}
}
