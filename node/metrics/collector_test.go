package metrics_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/metrics"
)

func start(t *testing.T) *node.Node {
	t.Helper()
	set, err := policy.Parse("test.yaml", []byte("{version: 1, policies: {api: {key: [user], limits: [{rate: 2/h}]}}}"))
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.New(node.Config{Policies: set})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(context.Background()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	return n
}

func TestLimitsOff(t *testing.T) {
	n := start(t)
	if _, err := n.TurnLimitsOff(t.Context(), "", time.Time{}, ""); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		if _, err := n.Check(t.Context(), policy.Request{Policy: "api", Key: "ann"}); err != nil {
			t.Fatal(err)
		}
	}
	const want = `
# HELP drossel_limits_off 1 while an operator has turned off the limits of a name, or (all).
# TYPE drossel_limits_off gauge
drossel_limits_off{policy="(all)"} 1
# HELP drossel_limits_off_denials_total Requests received by this node that limits would have denied since they were turned off.
# TYPE drossel_limits_off_denials_total counter
drossel_limits_off_denials_total{policy="(all)"} 3
`
	err := testutil.CollectAndCompare(metrics.NewCollector(n), strings.NewReader(want),
		"drossel_limits_off", "drossel_limits_off_denials_total")
	if err != nil {
		t.Error(err)
	}
}

func TestCollector(t *testing.T) {
	n := start(t)
	for range 5 {
		if _, err := n.Check(context.Background(), policy.Request{Policy: "api", Key: "ann"}); err != nil {
			t.Fatal(err)
		}
	}
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(metrics.NewCollector(n))
	if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
		t.Errorf("%v, %v", problems, err)
	}
	err := testutil.GatherAndCompare(registry, strings.NewReader(`
# HELP drossel_checks_total Checks received by this node, by policy and verdict.
# TYPE drossel_checks_total counter
drossel_checks_total{policy="(inline)",verdict="allowed"} 0
drossel_checks_total{policy="(inline)",verdict="denied"} 0
drossel_checks_total{policy="api",verdict="allowed"} 2
drossel_checks_total{policy="api",verdict="denied"} 3
# HELP drossel_checks_decided_total Checks received by this node, by policy and by what decided them.
# TYPE drossel_checks_decided_total counter
drossel_checks_decided_total{policy="(inline)",where="deny_lease"} 0
drossel_checks_decided_total{policy="(inline)",where="forwarded"} 0
drossel_checks_decided_total{policy="(inline)",where="lease"} 0
drossel_checks_decided_total{policy="(inline)",where="own"} 0
drossel_checks_decided_total{policy="(inline)",where="rule"} 0
drossel_checks_decided_total{policy="(inline)",where="sample"} 0
drossel_checks_decided_total{policy="api",where="deny_lease"} 0
drossel_checks_decided_total{policy="api",where="forwarded"} 0
drossel_checks_decided_total{policy="api",where="lease"} 0
drossel_checks_decided_total{policy="api",where="own"} 5
drossel_checks_decided_total{policy="api",where="rule"} 0
drossel_checks_decided_total{policy="api",where="sample"} 0
# HELP drossel_groups Bucket groups in memory, by table.
# TYPE drossel_groups gauge
drossel_groups{table="local"} 0
drossel_groups{table="owned"} 1
`), "drossel_checks_total", "drossel_checks_decided_total", "drossel_groups")
	if err != nil {
		t.Error(err)
	}
}

// counted is a Source of numbers that are all different.
type counted struct{}

func (counted) Stats() node.Stats {
	return node.Stats{
		Policies: []node.PolicyStats{{
			Policy: "api", Allowed: 12, Denied: 9, Own: 1, Lease: 2, DenyLease: 3, Sample: 4, Forwarded: 5, ByRule: 6, Redis: 7, RedisDenial: 8, Prefetched: 9,
			ShadowAllowed: 82, ShadowDenied: 83,
		}},
		Usage:  node.UsageStats{Stats: meter.Stats{Volumes: []meter.Volume{{Policy: "api", Unit: "price", Amount: 0.25}}}},
		Purses: 7, LeaseRequestsSent: 8, LeaseRequestsReceived: 9,
		ByRule:    node.RuleStats{Local: 51, Deny: 52, Allow: 53},
		DebtsOpen: 54, DebtsSettled: 55, DebtsDropped: 56, UnrememberedIDs: 156, LostAnswers: 956,
		OtherLimits:    90,
		DenialsByRoute: map[string]uint64{"/v1/*": 301}, DenialsByTier: map[string]uint64{"pro": 302},
		RequestsByRoute: map[string]uint64{"/v1/*": 311}, RequestsByTier: map[string]uint64{"pro": 312},
		Allowed: 313, Denied: 314, UnusualSubjects: map[string]int{"api": 315},
		Exempt: 84, NoPolicy: 85, MissingKey: 86, TimedOut: 250, APIKeys: map[policy.KeyVerdict]uint64{policy.KeyRevoked: 93}, ClusterVersion: 96, Edition: 87, PolicyChanges: 88, PoliciesRefused: 89, OutdatedMembers: 94,
		MissingSettings: map[string]int{"n2": 7},
		Ownership: node.OwnershipStats{
			Given: 61, Received: 62, Minted: 70, Blank: 7, Losses: 63, Fences: 64, Renewals: 65, Outbid: 66,
			Fenced: 5 * time.Second, Heals: 95, Closed: true,
			Authority: 250 * time.Millisecond, Open: 71, Claimed: 72, Frozen: 73, Copies: 74, Uncopied: 75, Snapshots: 76,
			Lag: 1500 * time.Millisecond, SentBytes: 77, Words: 78, WordBytes: 79, Parked: 80, Short: 81,
			Transfers: node.Histogram{Count: 3, Sum: 2 * time.Second, Buckets: map[time.Duration]uint64{time.Second: 3}},
		},
		Table: table.Stats{Entries: 91, Leases: table.LeaseStats{Hot: 10, Out: 20, Lendable: 80, Burned: 30, Recalls: 40}},
	}
}

func TestCollectorOfLeases(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(metrics.NewCollector(counted{}))
	err := testutil.GatherAndCompare(registry, strings.NewReader(`
# HELP drossel_checks_decided_total Checks received by this node, by policy and by what decided them.
# TYPE drossel_checks_decided_total counter
drossel_checks_decided_total{policy="api",where="deny_lease"} 3
drossel_checks_decided_total{policy="api",where="forwarded"} 5
drossel_checks_decided_total{policy="api",where="lease"} 2
drossel_checks_decided_total{policy="api",where="own"} 1
drossel_checks_decided_total{policy="api",where="redis"} 7
drossel_checks_decided_total{policy="api",where="redis_chunk"} 9
drossel_checks_decided_total{policy="api",where="redis_denial"} 8
drossel_checks_decided_total{policy="api",where="rule"} 6
drossel_checks_decided_total{policy="api",where="sample"} 4
# HELP drossel_lease_groups_hot Owned groups that other nodes check often enough to get leases.
# TYPE drossel_lease_groups_hot gauge
drossel_lease_groups_hot 10
# HELP drossel_lease_lent_ratio Leased tokens as a fraction of the maximum, or 0 if none may be leased.
# TYPE drossel_lease_lent_ratio gauge
drossel_lease_lent_ratio 0.25
# HELP drossel_lease_purses Groups of other owners for which this node holds a lease or a deny lease.
# TYPE drossel_lease_purses gauge
drossel_lease_purses 7
# HELP drossel_lease_recalls_total Times that all lease holders of a group were asked to return their tokens.
# TYPE drossel_lease_recalls_total counter
drossel_lease_recalls_total 40
# HELP drossel_lease_requests_received_total Lease requests received from other nodes.
# TYPE drossel_lease_requests_received_total counter
drossel_lease_requests_received_total 9
# HELP drossel_lease_requests_sent_total Lease requests sent to owners, including renewals, returns and retries.
# TYPE drossel_lease_requests_sent_total counter
drossel_lease_requests_sent_total 8
# HELP drossel_lease_tokens_burned_total Leased tokens that were written off: neither reported as spent nor returned.
# TYPE drossel_lease_tokens_burned_total counter
drossel_lease_tokens_burned_total 30
# HELP drossel_lease_tokens_lendable Maximum number of tokens of the hot groups that may be leased at a time.
# TYPE drossel_lease_tokens_lendable gauge
drossel_lease_tokens_lendable 80
# HELP drossel_lease_tokens_out Tokens of owned groups that are currently leased.
# TYPE drossel_lease_tokens_out gauge
drossel_lease_tokens_out 20
`), "drossel_checks_decided_total", "drossel_lease_groups_hot", "drossel_lease_lent_ratio", "drossel_lease_purses",
		"drossel_lease_recalls_total", "drossel_lease_requests_received_total", "drossel_lease_requests_sent_total",
		"drossel_lease_tokens_burned_total", "drossel_lease_tokens_lendable", "drossel_lease_tokens_out")
	if err != nil {
		t.Error(err)
	}
}

func TestCollectorOfOwnership(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(metrics.NewCollector(counted{}))
	if problems, err := testutil.GatherAndLint(registry); err != nil || len(problems) > 0 {
		t.Errorf("%v, %v", problems, err)
	}
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := f.GetName()
			for _, l := range m.GetLabel() {
				name += " " + l.GetValue()
			}
			got[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + m.GetHistogram().GetSampleSum()
		}
	}
	for name, want := range map[string]float64{
		"checks_by_rule_total local": 51, "checks_by_rule_total deny": 52, "checks_by_rule_total allow": 53,
		"shadow_checks_total api allowed": 82, "shadow_checks_total api denied": 83,
		"checks_without_limit_total exempt": 84, "checks_without_limit_total no_policy": 85, "checks_without_limit_total missing_key": 86,
		"lost_answers_total":             956,
		"request_ids_unremembered_total": 156,
		"route_denials_total /v1/*":      301,
		"route_requests_total /v1/*":     311,
		"tier_requests_total pro":        312,
		"requests_total allowed":         313,
		"requests_total denied":          314,
		"usage_unusual_subjects api":     315,
		"tier_denials_total pro":         302,
		"checks_api_key_total revoked":   93,
		"checks_timed_out_total":         250,
		"cluster_version":                96, "policy_edition": 87, "policy_changes_total": 88, "policy_refused_total": 89, "policy_outdated_members": 94, "checks_other_limits_total": 90, "keys_with_own_limits": 91,
		"debts_open": 54, "debts_settled_total": 55, "debts_dropped_total": 56,
		"ownership_moves_total given": 61, "ownership_moves_total received": 62,
		"ownership_mints_total copy": 63, "ownership_mints_total nothing": 7,
		"ownership_losses_confirmed_total": 63, "ownership_fences_total": 64, "ownership_renewals_total": 65,
		"ownership_fenced_seconds": 5, "ownership_heals_total": 95, "ownership_closed": 1, "settings_missing_partitions n2": 7,
		"ownership_outbid_total": 66, "ownership_authority_seconds": 0.25, "ownership_partitions open": 71,
		"ownership_partitions claimed": 72, "ownership_partitions frozen": 73, "ownership_partitions copy": 74,
		"replication_uncopied_partitions": 75, "replication_snapshots": 76, "replication_lag_seconds": 1.5,
		"replication_sent_bytes_total": 77, "replication_short_total": 81, "ownership_words_total": 78,
		"ownership_word_bytes_total": 79, "checks_parked": 80, "ownership_transfer_duration_seconds": 2,
	} {
		if v, there := got["drossel_"+name]; !there || v != want {
			t.Errorf("%s is %v (there: %v), want %v", name, v, there, want)
		}
	}
}

// TestRequestsAddNoSeries sends many different users and policy names, which must not create series,
// except a bounded number in the metric that counts by name.
func TestRequestsAddNoSeries(t *testing.T) {
	n := start(t)
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.NewCollector(n))
	before, err := testutil.GatherAndCount(registry)
	if err != nil {
		t.Fatal(err)
	}
	limit := bucket.Limit{Burst: 1}
	for i := range 100_000 {
		user := fmt.Sprint("user-", i)
		if _, err := n.Check(context.Background(), policy.Request{Policy: "api", Key: user}); err != nil {
			t.Fatal(err)
		}
		if i%100 == 0 {
			if _, err := n.Check(context.Background(), policy.Request{Policy: user, Key: user, Limit: &limit}); err != nil {
				t.Fatal(err)
			}
		}
	}
	const wantNamed = 2 * (200 + 1) // verdicts of 200 names, and of the others
	named, err := testutil.GatherAndCount(registry, "drossel_inline_checks_total")
	if err != nil || named != wantNamed {
		t.Errorf("%d series for 1,000 names, want %d; %v", named, wantNamed, err)
	}
	after, err := testutil.GatherAndCount(registry)
	if err != nil || after-named != before {
		t.Errorf("%d series before, %d after 100,000 users; %v", before, after, err)
	}
}

func TestCollectorNeedsNode(t *testing.T) {
	for _, source := range []metrics.Source{nil, (*node.Node)(nil)} {
		registry := prometheus.NewRegistry()
		if err := registry.Register(metrics.NewCollector(source)); err == nil || !strings.Contains(err.Error(), "no node") {
			t.Errorf("Register = %v, want an error that says why", err)
		}
		if _, err := registry.Gather(); err != nil {
			t.Errorf("the other metrics fail: %v", err)
		}
	}
}
