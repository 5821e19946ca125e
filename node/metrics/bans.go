package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/node"
)

var (
	bansStarted = desc("bans_total",
		"Bans that requests to this node have started. The mode is enforced or shadow.", "policy", "mode")
	banDenials = desc("ban_denials_total",
		"Checks received by this node whose key was already banned.", "policy", "mode")
	bannedKeys = desc("banned_keys",
		"Owned keys that are banned. Strict policies have no series, because Redis has their bans.", "policy", "mode")

	banDescs = []*prometheus.Desc{bansStarted, banDenials, bannedKeys}
)

// collectBans exports the metrics of the policies that have block_for.
func collectBans(limits []node.LimitStats, policies []node.PolicyStats, out chan<- prometheus.Metric) {
	byName := make(map[string]*node.PolicyStats, len(policies))
	for i := range policies {
		byName[policies[i].Policy] = &policies[i]
	}
	for _, l := range limits {
		p := byName[l.Policy]
		if l.Bans == nil || p == nil {
			continue
		}
		mode, counts := "enforced", p.Bans
		if l.Bans.Shadow {
			mode, counts = "shadow", p.ShadowBans
		}
		out <- prometheus.MustNewConstMetric(bansStarted, prometheus.CounterValue, float64(counts.Started), l.Policy, mode)
		out <- prometheus.MustNewConstMetric(banDenials, prometheus.CounterValue, float64(counts.Denied), l.Policy, mode)
		if !l.Bans.Strict {
			out <- prometheus.MustNewConstMetric(bannedKeys, prometheus.GaugeValue, float64(l.Bans.Keys), l.Policy, mode)
		}
	}
}
