package e2e

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestOpenMetrics: names follow the conventions, and a scraper that changes to OpenMetrics keeps its series.
func TestOpenMetrics(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	d := start(t, "--policy", file(t, "limits.yaml", policies))
	client := newWeb(t)
	client.check(t, d, ask("ann"))
	_, plain := client.get(t, d, "/metrics")
	if problems, err := promlint.New(strings.NewReader(plain)).Lint(); err != nil || len(problems) > 0 {
		t.Errorf("promlint: %v, %v", problems, err)
	}
	series, open := client.metrics(t, d), client.openMetrics(t, d)
	if n := series[`drossel_door_duration_seconds_count{door="http"}`]; n != 1 {
		t.Errorf("%v calls were timed, want 1", n)
	}
	// OpenMetrics writes whole numbers in le and quantile with ".0". Only the Go runtime's metrics may have such.
	respelt := strings.NewReplacer(`go_gc_duration_seconds{quantile="0"}`, `go_gc_duration_seconds{quantile="0.0"}`,
		`go_gc_duration_seconds{quantile="1"}`, `go_gc_duration_seconds{quantile="1.0"}`)
	for name := range series {
		if !strings.Contains(open, "\n"+respelt.Replace(name)+" ") {
			t.Errorf("OpenMetrics lacks %s", name)
		}
	}
	families := map[string]bool{}
	for line := range strings.Lines(open) {
		if strings.HasPrefix(line, "# TYPE drossel_") {
			name := strings.Fields(line)[2]
			if families[name] {
				t.Errorf("%s and %[1]s_total are one name in OpenMetrics", name)
			}
			families[name] = true
		}
	}
}
