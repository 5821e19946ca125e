package metrics_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/metrics"
	"github.com/drossel-dev/drossel/transport/door"
)

func TestListenerMetrics(t *testing.T) {
	doors := metrics.Doors{door.GRPC: new(door.Counts), door.Envoy: new(door.Counts)}
	n := start(t)
	reqs := []policy.Request{{Policy: "nobody's"}}
	doors[door.Envoy].Record(t.Context(), door.Check, door.Uptime(), reqs, n.CheckBatch(t.Context(), reqs), 0)
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(doors, metrics.NewCollector(n))
	want := `
# HELP drossel_door_checks_total Checks from clients, by listener (door) and verdict: allowed, denied, or failed without a decision.
# TYPE drossel_door_checks_total counter
drossel_door_checks_total{door="envoy",verdict="allowed"} 0
drossel_door_checks_total{door="envoy",verdict="denied"} 0
drossel_door_checks_total{door="envoy",verdict="failed"} 1
drossel_door_checks_total{door="grpc",verdict="allowed"} 0
drossel_door_checks_total{door="grpc",verdict="denied"} 0
drossel_door_checks_total{door="grpc",verdict="failed"} 0
`
	if err := testutil.GatherAndCompare(registry, strings.NewReader(want), "drossel_door_checks_total"); err != nil {
		t.Error(err)
	}
}

// TestListenerReservationMetrics: the doors for programs show what was asked about reservations, those for gateways do not.
func TestListenerReservationMetrics(t *testing.T) {
	doors := metrics.Doors{door.HTTP: new(door.Counts), door.Auth: new(door.Counts)}
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(doors)
	const name = "drossel_door_reservations_total"
	if n, err := testutil.GatherAndCount(registry, name); err != nil || n != 12 {
		t.Errorf("%d series, %v, want 12: four calls with three verdicts", n, err)
	}
}
