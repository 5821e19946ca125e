package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/drossel-dev/drossel/test/machine"
)

const monitoredPolicies = `version: 1
prices: {default: {tokens: 3}}
api_keys: {keys: [{hash: 51758ef6921494b7695e67d9ec91c5eda24426b1467a5410f2e3b19ea9244465, user: ann}]} # of sk-ann
policies:
  api:   {key: [user], consistency: direct, limits: [{name: minute, rate: 600/min}, {name: trial, rate: 5/h, shadow: true}]}
  login: {key: [user], limits: [{rate: 5/h}]}
  chat:  {key: [user], limits: {price: 2000/month}, usage: true}
  pay:   {key: [user], consistency: strict, limits: [{rate: 1000/s}]}
  ban:   {key: [user], when: {route: /login, tier: free}, limits: [{rate: 1/h}], block_for: 1h}
  queue: {key: [user], limits: [{rate: 5/s, burst: 1}], max_wait: 250ms}
`

// TestMonitoring tries the alert rules and the dashboards on a Prometheus that scrapes three nodes.
func TestMonitoring(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	machine.Program(t, "prometheus")
	redis := newRedis(t)
	redis.start(t)
	nodes, lastPolicies := monitoredNodes(t, redis)
	for _, d := range nodes {
		keepAsking(t, d, ask("ann"), ask(d.name), object{"policy": "login", "key": "always denied"}, object{"policy": "pay", "key": "ann"}, chatCheck(100),
			object{"policy": "pay", "attributes": object{"api_key": "sk-ann"}})
	}
	queued := object{"policy": "queue", "key": "ann", "max_wait": "1s"}
	keepAsking(t, nodes[0], queued, queued, queued)
	s := startScraper(t, monitoringFile(t, "alerts.yaml"), nodes)
	rulesHaveData(t, s)
	for _, name := range []string{"platform", "product", "business"} {
		dashboardHasData(t, s, name)
	}
	s.await(t, "up offset 16s") // so that the rule that needs most history has had time to fire
	if alerts := s.query(t, `count_over_time(ALERTS{alertstate="firing"}[1h])`); len(alerts) > 0 {
		t.Fatalf("under normal load: %v", alerts)
	}

	keepAsking(t, nodes[0], append(slices.Repeat([]object{{"policy": "login", "key": "eve"}}, 200), chatCheck(50000))...)
	redis.signal(t, os.Kill)
	if err := os.WriteFile(lastPolicies, []byte(strings.Replace(monitoredPolicies, "1000/s", "900/s", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	s.fired(t, "DenialsRise", `policy="login"`)
	s.fired(t, "UnusualBill", `policy="chat"`, `unit="price"`)
	s.fired(t, "RedisAway")
	s.fired(t, "FailureRulesDecide", `policy="pay"`)
	s.fired(t, "PoliciesDiffer")

	nodes[2].kill(t)
	s.fired(t, "NodeDown", fmt.Sprintf("instance=%q", nodes[2].http))
	s.fired(t, "ClusterShrunk")
	nodes[1].kill(t)
	s.fired(t, "ClusterSplit")
}

// monitoredNodes starts three nodes, and returns the policy file of the last too.
func monitoredNodes(t *testing.T, redis *redisServer) (nodes []*daemon, policies string) {
	t.Helper()
	provider := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(provider.Close)
	for i := range 3 {
		policies = file(t, "limits.yaml", monitoredPolicies)
		args := []string{"--name", fmt.Sprint("n", i+1), "--policy", policies, "--redis", redis.url(), "--deadline", "5s",
			"--data-dir", t.TempDir(), "--usage-interval", "1s", "--llm-proxy", "127.0.0.1:0",
			"--llm-upstream", "ai=" + provider.URL, "--llm-credential-file", "ai=" + file(t, "key", "sk-provider-key")}
		if i > 0 {
			args = append(args, "--join", nodes[0].gossip)
		}
		nodes = append(nodes, startSwift(t, args...))
	}
	agreed(t, nodes...)
	return nodes, policies
}

func chatCheck(tokens int) object {
	return object{"policy": "chat", "key": "ann", "costs": object{"tokens": tokens}}
}

// keepAsking sends the checks three times a second, until the node is killed or the test ends.
func keepAsking(t *testing.T, d *daemon, checks ...object) {
	client, ctx := newWeb(t), t.Context()
	var asking sync.WaitGroup
	t.Cleanup(asking.Wait)
	asking.Go(func() {
		for range time.Tick(time.Second / 3) {
			_, err := client.post(ctx, "http://"+d.http+"/v1/check_batch", object{"checks": checks}, new(object))
			if ctx.Err() != nil || d.ending.Load() {
				return
			} else if err != nil {
				t.Errorf("%s: %v", d.name, err)
			}
		}
	})
}

// rulesHaveData runs each alternative of each rule with comparisons that filter nothing. A wrong name or label leaves it empty.
func rulesHaveData(t *testing.T, s *scraper) {
	t.Helper()
	unfiltered := strings.NewReplacer(" > ", " > bool ", " < ", " < bool ", " == ", " == bool ", " != ", " != bool ", " unless ", " and ")
	rules := s.get(t, "rules").Get("groups.#.rules|@flatten").Array()
	if len(rules) == 0 {
		t.Fatal("Prometheus has no rules")
	}
	for _, rule := range rules {
		for alternative := range strings.SplitSeq(rule.Get("query").Str, " or ") {
			s.await(t, unfiltered.Replace(alternative))
		}
	}
}

// dashboardHasData runs the queries of variables and panels. Each must return the labels that the dashboard shows of it.
func dashboardHasData(t *testing.T, s *scraper, name string) {
	t.Helper()
	variables := strings.NewReplacer("$job", "limits", "$policy", ".*", "$__rate_interval", "4s", "$__range", "1m")
	text := variables.Replace(monitoringFile(t, "dashboards/"+name+".json"))
	targets := gjson.Get(text, "panels.#.targets|@flatten").Array()
	if !gjson.Valid(text) || len(targets) == 0 {
		t.Fatalf("%s is no dashboard", name)
	}
	for _, v := range gjson.Get(text, `templating.list.#(type=="query")#.query`).Array() {
		parts := regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).FindStringSubmatch(v.Str)
		if parts == nil || !s.await(t, parts[1]).Get("metric."+parts[2]).Exists() {
			t.Errorf("%s: %s has no values", name, v.Str)
		}
	}
	for _, target := range targets {
		series := s.await(t, target.Get("expr").Str)
		for _, label := range regexp.MustCompile(`{{(\w+)}}`).FindAllStringSubmatch(target.Get("legendFormat").Str, -1) {
			if !series.Get("metric." + label[1]).Exists() {
				t.Errorf("%s: %s has no label %s for its legend", name, target.Get("expr"), label[1])
			}
		}
	}
	for _, panel := range gjson.Get(text, "panels").Array() {
		if panel.Get("fieldConfig.defaults.mappings.0.options.1.text").Str == "Yes" { // which a sound cluster must answer
			s.await(t, "("+panel.Get("targets.0.expr").Str+") == 1")
		}
	}
}
