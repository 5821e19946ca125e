package metrics

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/node"
)

var (
	limitDenials = desc("limit_denials_total",
		"Checks received by this node that a limit denied. The exemplar is an ID for drossel why.", "policy", "limit")
	shadowDenials = desc("shadow_denials_total",
		"Checks received by this node that a limit would have denied. Only limits in shadow mode have it.", "policy", "limit")
	limitKeys = desc("limit_keys",
		"Owned keys by the percentage of a limit that they have used, rounded down to tens. 100 is exhausted.",
		"policy", "limit", "used_percent")
	policyDigest = desc("policy_digest",
		"Prefix of the policies' digest, as a number. Nodes with the same policy text have the same value.")
	policyError = desc("policy_error",
		"1 while this node cannot read its policy source or apply its content, else 0.")
)

// A limitSource is a Source that also reports on its limits and policies, as a node does.
type limitSource interface {
	LimitStats() []node.LimitStats
	PolicyStatus() node.PolicyStatus
}

// maxDense is the number of policies, or limits, up to which all series exist from the start, so that
// increase() sees the first check. With more, idle ones have no series.
const maxDense = 200

// policiesWithSeries returns the policies to export. See maxDense.
func policiesWithSeries(all []node.PolicyStats) []node.PolicyStats {
	if len(all) <= maxDense {
		return all
	}
	var used []node.PolicyStats
	for _, p := range all {
		if p != (node.PolicyStats{Policy: p.Policy}) {
			used = append(used, p)
		}
	}
	return used
}

func isIdle(l node.LimitStats) bool {
	return l.Queue == nil && l.Bans == nil && l.Denied+l.ShadowDenied == 0 && l.Keys == [len(l.Keys)]int{}
}

func collectLimits(s limitSource, policies []node.PolicyStats, out chan<- prometheus.Metric) {
	status, failing := s.PolicyStatus(), 0.0
	if status.Error != "" {
		failing = 1
	}
	out <- prometheus.MustNewConstMetric(policyError, prometheus.GaugeValue, failing)
	text := status.Digest
	digest, _ := strconv.ParseUint(text[:min(len(text), 8)], 16, 32) // 0 if there is no text
	out <- prometheus.MustNewConstMetric(policyDigest, prometheus.GaugeValue, float64(digest))
	limits := s.LimitStats()
	sparse := len(limits) > maxDense
	if sparse {
		limits = slices.DeleteFunc(slices.Clone(limits), isIdle)
	}
	collectQueues(limits, policies, out)
	collectBans(limits, policies, out)
	for _, l := range limits {
		denied := prometheus.MustNewConstMetric(limitDenials, prometheus.CounterValue, float64(l.Denied),
			l.Policy, l.Limit)
		if id := l.LatestDenial.String(); id != "" {
			denied = prometheus.MustNewMetricWithExemplars(denied, prometheus.Exemplar{
				Value: 1, Labels: prometheus.Labels{"denial": id}, Timestamp: l.LatestTime,
			})
		}
		out <- denied
		if l.Shadow {
			out <- prometheus.MustNewConstMetric(shadowDenials, prometheus.CounterValue, float64(l.ShadowDenied),
				l.Policy, l.Limit)
		}
		for tenth, keys := range l.Keys {
			if sparse && keys == 0 {
				continue
			}
			out <- prometheus.MustNewConstMetric(limitKeys, prometheus.GaugeValue, float64(keys),
				l.Policy, l.Limit, strconv.Itoa(10*tenth))
		}
	}
}
