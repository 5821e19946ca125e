package e2e

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/drossel-dev/drossel/test/machine"
)

// scraper is a running Prometheus.
type scraper struct {
	address string
	client  *web
}

// startScraper has Prometheus scrape the nodes as the job "limits", and evaluate the rules, twice a second.
func startScraper(t *testing.T, rules string, nodes []*daemon) *scraper {
	t.Helper()
	var targets []string
	for _, d := range nodes {
		targets = append(targets, fmt.Sprintf("%q", d.http))
	}
	config := file(t, "prometheus.yaml", fmt.Sprintf(`
global: {scrape_interval: 500ms, evaluation_interval: 500ms}
rule_files: [%q]
scrape_configs: [{job_name: limits, static_configs: [{targets: [%s]}]}]
`, file(t, "alerts.yaml", rules), strings.Join(targets, ", ")))
	var log output
	cmd := exec.Command(machine.Program(t, "prometheus"), "--config.file", config, "--storage.tsdb.path", t.TempDir(), "--web.listen-address", "127.0.0.1:0")
	cmd.Stderr = &log
	machine.EndWithTests(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if t.Failed() {
			t.Logf("log of Prometheus:\n%.10000s", log.String())
		}
	})
	listening := regexp.MustCompile(`address=(127\.0\.0\.1:[1-9]\d*)\s`)
	waitFor(t, "Prometheus to be ready", func() bool {
		return strings.Contains(log.String(), "Server is ready") && listening.MatchString(log.String())
	})
	return &scraper{listening.FindStringSubmatch(log.String())[1], newWeb(t)}
}

// get returns the data of an answer of the API.
func (s *scraper) get(t *testing.T, path string) gjson.Result {
	t.Helper()
	_, text, err := s.client.send(t.Context(), "GET", "http://"+s.address+"/api/v1/"+path, nil)
	if err != nil || gjson.GetBytes(text, "status").Str != "success" {
		t.Fatalf("%s: %v %s", path, err, text)
	}
	return gjson.GetBytes(text, "data")
}

// query returns the series whose value is a number.
func (s *scraper) query(t *testing.T, expr string) []gjson.Result {
	t.Helper()
	all := s.get(t, "query?query="+url.QueryEscape(expr)).Get("result").Array()
	return slices.DeleteFunc(all, func(series gjson.Result) bool { return series.Get("value.1").Str == "NaN" })
}

// await waits until a query has data, and returns its first series.
func (s *scraper) await(t *testing.T, expr string) gjson.Result {
	t.Helper()
	var all []gjson.Result
	waitEvery(t, 200*time.Millisecond, "data for "+expr, func() bool {
		all = s.query(t, expr)
		return len(all) > 0
	})
	return all[0]
}

// fired waits until an alert has fired with these labels, even if it has ended since.
func (s *scraper) fired(t *testing.T, alert string, labels ...string) {
	t.Helper()
	s.await(t, fmt.Sprintf(`count_over_time(ALERTS{alertstate="firing",alertname="Drossel%s",%s}[1h])`, alert, strings.Join(labels, ",")))
}

// shortDurations stand in for those of rules and dashboards. No single factor would fit both two minutes and a week into a test.
var shortDurations = map[string]string{
	"1m": "2s", "2m": "2s", "3m": "2s", "5m": "3s", "10m": "3s", "15m": "3s", "30m": "6s", "1h": "4s", "6h": "5m", "1d": "7s", "2d": "12s", "7d": "5m", "1w": "7s",
}

// monitoringFile returns a file of node/metrics with short durations.
func monitoringFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repo(t), "node", "metrics", name))
	if err != nil {
		t.Fatal(err)
	}
	duration := regexp.MustCompile(`(\[|offset |for: )(\d+[mhdw])`)
	return duration.ReplaceAllStringFunc(string(text), func(found string) string {
		parts := duration.FindStringSubmatch(found)
		if shortDurations[parts[2]] == "" {
			t.Fatalf("%s has the duration %s: add it to shortDurations", name, parts[2])
		}
		return parts[1] + shortDurations[parts[2]]
	})
}
