package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

var (
	queueWaiting  = desc("queue_waiting", "Requests in the queues of owned keys, by the first of the limits that they wait for.", "policy", "limit")
	queueWaits    = desc("queue_wait_seconds", "How long those requests of this node have waited that could not go at once.", "policy")
	queueRefusals = desc("queue_refusals_total", "Requests of this node that a queue or a protected backend has refused.", "policy", "reason")
	backendLimit  = desc("backend_limit", "The sum of the learned limits of the protected backends that this node owns.", "policy")
	backendCalls  = desc("backend_in_flight", "Calls under way at the protected backends that this node owns.", "policy")
	backendsOpen  = desc("backend_breakers_open", "Protected backends that this node owns, and whose breaker has opened because nearly all calls fail.", "policy")

	queueDescriptions = []*prometheus.Desc{queueWaiting, queueWaits, queueRefusals, backendLimit, backendCalls, backendsOpen}
)

// collectQueues reports on the policies that have queues.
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
			for d, value := range map[*prometheus.Desc]int64{backendLimit: q.Limit, backendCalls: q.InFlight, backendsOpen: q.Open} {
				out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), l.Policy)
			}
		}
	}
	for _, p := range policies {
		if !hasQueue[p.Policy] {
			continue
		}
		out <- prometheus.MustNewConstSummary(queueWaits, p.Queue.Waits, p.Queue.Waited.Seconds(), nil, p.Policy)
		for why := policy.WaitTooLong; int(why) < len(p.Queue.Refused); why++ {
			out <- prometheus.MustNewConstMetric(queueRefusals, prometheus.CounterValue, float64(p.Queue.Refused[why]), p.Policy, why.String())
		}
	}
}
