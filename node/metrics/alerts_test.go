package metrics_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/drossel-dev/drossel/node/metrics"
)

// TestAlertsNameRealMetrics: a rule about a metric that does not exist is silent for ever.
func TestAlertsNameRealMetrics(t *testing.T) {
	rules, err := os.ReadFile("alerts.yaml")
	names := regexp.MustCompile(`[ (](drossel_\w+)`).FindAllStringSubmatch(string(rules), -1)
	if len(names) == 0 {
		t.Fatal("no metric is named:", err)
	}
	for _, name := range names {
		if testutil.CollectAndCount(metrics.NewCollector(counted{}), name[1]) == 0 {
			t.Errorf("there is no metric %s", name[1])
		}
	}
}

func TestUsageAmount(t *testing.T) {
	err := testutil.CollectAndCompare(metrics.NewCollector(counted{}), strings.NewReader(`
# HELP drossel_usage_amount_total Usage that has become events, without refunds, by policy and unit.
# TYPE drossel_usage_amount_total counter
drossel_usage_amount_total{policy="api",unit="price"} 0.25
`), "drossel_usage_amount_total")
	if err != nil {
		t.Error(err)
	}
}
