package doctor

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// counterAudit says for every counter in the metrics how it reaches the doctor, or why it does not. kinds
// are keys of rules.
var counterAudit = []struct{ counters, kinds, otherwise string }{
	{counters: "door_checks door_reservations", kinds: "listener envoy checks"},
	{counters: "door_busy door_connections_refused", kinds: "busy overloaded"},
	{counters: "llm_requests", kinds: "upstream no_upstream llm_memory displaced_keys"},
	{counters: "llm_inexact_calls", kinds: "unsettled", otherwise: "estimates are normal, and a missing price is a gap"},
	{counters: "callers_refused", kinds: "refused"},
	{counters: "strangers_refused", kinds: "peer_connections"},
	{counters: "checks_api_key checks_rejected", kinds: "api_keys rejected suspended unchecked"},
	{counters: "jwt_requests jwt_key_failures", kinds: "jwt_reason jwt_refused jwt_keys"},
	{counters: "checks_without_limit", kinds: "exempt missing_key", otherwise: "requests without a policy are a gap"},
	{counters: "checks_by_rule checks_degraded door_checks_degraded", kinds: "fallbacks"},
	{counters: "debts_dropped redis_debts_dropped reservations_lost", kinds: "uncharged"},
	{counters: "lost_answers", kinds: "lost_answers"},
	{counters: "request_ids_unremembered", kinds: "forgotten_ids"},
	{counters: "redis_errors", kinds: "redis"},
	{counters: "usage_failures usage_events", kinds: "usage_sink usage_disk usage_refused"},
	{counters: "usage_gaps usage_damaged_lines usage_unmetered", kinds: "usage_lost usage_denials"},
	{
		counters: "notification_failures notifications", kinds: "webhook_sink webhook_disk webhook_refused",
		otherwise: "a key that does not fit into the watch list is compared at its next request",
	},
	{counters: "checks_blocked", otherwise: "an operator has asked for these denials"},
	{kinds: "tls", otherwise: "failed handshakes have no metric"},

	{
		counters: "checks inline_checks shadow_checks requests route_requests tier_requests limit_denials route_denials " +
			"tier_denials shadow_denials ban_denials bans queue_refusals allowance_recall_denials",
		otherwise: "verdicts are in the policy lines",
	},
	{counters: "limits_off_denials", otherwise: "the warning that limits are off has the count"},
	{counters: "redis_door_refused", otherwise: "checkRefusals reports them"},
	{counters: "checks_timed_out", otherwise: "checkTimeouts reports them"},
	{counters: "policy_refused", otherwise: "checkPolicies reports the error while it lasts"},
	{counters: "durable_write_failures groups_refused replication_short", otherwise: "checkCapacity reports the state while it lasts"},
	{
		counters: "ownership_fences ownership_heals ownership_losses_confirmed ownership_mints ownership_outbid " +
			"ownership_renewals checks_other_ring",
		otherwise: "they record a recovery, and checkRing reports one that has not finished",
	},
	{counters: "forward_faults checks_other_limits checks_passed", otherwise: "the check is retried, or counts as a fallback"},
	{counters: "allowance_recall_timeouts lease_tokens_burned", otherwise: "any holder that stops causes them, within the stated bounds"},
	{counters: "envoy_compared envoy_not_compared", otherwise: "/v1/differences is the report of that migration"},
	{counters: "callers_without_token", otherwise: "--anonymous-roles asks for them"},
	{
		counters: "allowance_checks checks_decided checks_forwarded checks_served debts_settled redis_debts_settled llm_tokens " +
			"durable_restored_groups durable_saved_bytes lease_recalls lease_requests_received lease_requests_sent " +
			"ownership_moves ownership_word_bytes ownership_words policy_changes replication_sent_bytes usage_amount",
		otherwise: "they count work, not errors",
	},
}

func TestEveryCounterIsAudited(t *testing.T) {
	var counters, kinds []string
	for _, row := range counterAudit {
		counters = append(counters, strings.Fields(row.counters)...)
		kinds = append(kinds, strings.Fields(row.kinds)...)
		if row.kinds == "" && row.otherwise == "" {
			t.Errorf("%s: give a rule or a reason", row.counters)
		}
	}
	same := func(what string, found, audited []string) {
		for _, name := range slices.Concat(found, audited) {
			if exists := slices.Contains(found, name); exists != slices.Contains(audited, name) {
				t.Errorf("%s %s: exists is %v, but counterAudit says otherwise", what, name, exists)
			}
		}
	}
	same("the metric", findInSources(t, `_total"`, `"(?:drossel_)?(\w+)_total",`), counters)
	same("the rule", slices.Collect(maps.Keys(rules)), kinds)
	same("the reported kind", slices.Concat(findInSources(t, "overview.ErrorCount", `(?:Kind: |\.Count\(|const listener = )"(\w+)"`),
		findInSources(t, ".Tally(", `\.Tally\("(\w+)"`)), kinds)
}

// findInSources returns the first group of each match, in the product's files that contain marker.
func findInSources(t *testing.T, marker, pattern string) (found []string) {
	re := regexp.MustCompile(pattern)
	for _, top := range []string{"../..", "../../../node"} {
		err := filepath.WalkDir(top, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := os.ReadFile(name)
			if strings.Contains(string(text), marker) {
				for _, m := range re.FindAllSubmatch(text, -1) {
					found = append(found, string(m[1]))
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return found
}
