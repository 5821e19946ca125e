package metrics

import "github.com/prometheus/client_golang/prometheus"

var (
	requests = desc("requests_total",
		"Requests received by this node. Each counts once, however many policies decide it.", "verdict")
	routeRequests = desc("route_requests_total",
		"Requests received by this node, by the most specific route in the policies that they match.", "route")
	tierRequests = desc("tier_requests_total",
		"Requests received by this node, by their tier if the policies name it.", "tier")
	routeDenials = desc("route_denials_total",
		"Denied checks received by this node, by the most specific route in the policies that they match.", "route")
	tierDenials = desc("tier_denials_total",
		"Denied checks received by this node, by their tier if the policies name it.", "tier")
)

// collectByLabel exports counts by one label. See maxDense.
func collectByLabel(d *prometheus.Desc, byLabel map[string]uint64, out chan<- prometheus.Metric) {
	for label, n := range byLabel {
		if n > 0 || len(byLabel) <= maxDense {
			out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), label)
		}
	}
}
