package metrics

import "github.com/prometheus/client_golang/prometheus"

var (
	routeDenials = desc("route_denials_total",
		"Denied checks received by this node, by the most specific route in the policies that they match.", "route")
	tierDenials = desc("tier_denials_total",
		"Denied checks received by this node, by their tier if the policies name it.", "tier")
)

// collectDenials exports denials by one label. See maxDense.
func collectDenials(d *prometheus.Desc, byLabel map[string]uint64, out chan<- prometheus.Metric) {
	for label, n := range byLabel {
		if n > 0 || len(byLabel) <= maxDense {
			out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), label)
		}
	}
}
