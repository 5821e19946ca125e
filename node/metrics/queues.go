package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

var (
	queueWaiting = desc("queue_waiting",
		"Requests in the queues of owned keys, by the first limit that they wait for.", "policy", "limit")
	queueWaits = desc("queue_wait_seconds",
		"Waiting time of the requests of this node that were not admitted immediately.", "policy")
	queueRefusals = desc("queue_refusals_total",
		"Requests of this node that a queue or a protected backend refused, by reason.", "policy", "reason")
	backendLimit = desc("backend_limit",
		"Sum of the learned concurrency limits of the protected backends that this node owns.", "policy")
	backendCalls = desc("backend_in_flight",
		"Calls in flight to the protected backends that this node owns.", "policy")
	backendsOpen = desc("backend_breakers_open",
		"Protected backends owned by this node whose breaker is open because nearly all calls fail.", "policy")

	queueDescs = []*prometheus.Desc{queueWaiting, queueWaits, queueRefusals, backendLimit, backendCalls, backendsOpen}
)

// collectQueues exports the metrics of the policies that have queues.
func collectQueues(limits []node.LimitStats, policies []node.PolicyStats, out chan<- prometheus.Metric) {
	hasQueue := make(map[string]bool)
	for _, l := range limits {
		q := l.Queue
		if q == nil {
			continue
		}
		hasQueue[l.Policy] = true
		out <- prometheus.MustNewConstMetric(queueWaiting, prometheus.GaugeValue, float64(q.Waiting), l.Policy, l.Limit)
		if q.Protects {
			gauges := map[*prometheus.Desc]int64{backendLimit: q.Limit, backendCalls: q.InFlight, backendsOpen: q.Open}
			for d, value := range gauges {
				out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), l.Policy)
			}
		}
	}
	for _, p := range policies {
		if !hasQueue[p.Policy] {
			continue
		}
		out <- prometheus.MustNewConstSummary(queueWaits, p.Queue.Waits, p.Queue.Waited.Seconds(), nil, p.Policy)
		for reason := policy.WaitTooLong; int(reason) < len(p.Queue.Refused); reason++ {
			out <- prometheus.MustNewConstMetric(queueRefusals, prometheus.CounterValue,
				float64(p.Queue.Refused[reason]), p.Policy, reason.String())
		}
	}
}
