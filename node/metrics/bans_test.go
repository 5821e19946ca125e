package metrics_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/metrics"
)

func TestBanMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set, err := policy.Parse("limits.yaml", []byte(`{version: 1, policies: {login: {key: [user], block_for: 1m,
			limits: [{name: a, rate: 3/s}, {name: b, rate: 9/s}, {name: trial, rate: 1/s, shadow: true}],
			tiers: {pro: {limits: [{name: c, rate: 5/s}]}}}}}`))
		if err != nil {
			t.Fatal(err)
		}
		n, err := node.New(node.Config{Policies: set})
		if err != nil || n.Start(t.Context()) != nil {
			t.Fatal(err)
		}
		defer n.Close()
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(metrics.NewCollector(n))
		for _, key := range []string{"ann", "ann", "ann", "ann", "ann", "bob", "bob"} {
			n.Check(t.Context(), policy.Request{Policy: "login", Key: key})
		}
		for _, running := range []float64{1, 0} {
			got, _ := scrape(t, registry)
			for series, want := range map[string]float64{
				"drossel_bans_total[enforced login]": 1, "drossel_bans_total[shadow login]": 2,
				"drossel_ban_denials_total[enforced login]": 1, "drossel_ban_denials_total[shadow login]": 3,
				"drossel_banned_keys[enforced login]": running, "drossel_banned_keys[shadow login]": 2 * running,
			} {
				if value, ok := got[series]; !ok || value != want {
					t.Errorf("%s is %v, want %v", series, value, want)
				}
			}
			time.Sleep(time.Minute)
		}
	})
}
