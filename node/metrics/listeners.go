package metrics

import (
	"encoding/hex"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/transport/door"
)

// Doors is a prometheus.Collector for the calls that arrive at a node's listeners. Each map key is
// the name of a listener, and becomes the label "door". In-process calls of the node are not
// counted.
//
// The map must not be changed once it is registered. Its counters are safe for concurrent use.
type Doors map[string]*door.Counts

var (
	listenerChecks = desc("door_checks_total",
		"Checks from clients, by listener (door) and verdict: allowed, denied, or failed without a decision.",
		"door", "verdict")
	listenerDegraded = desc("door_checks_degraded_total",
		"Checks from clients that a fallback decided, by listener (door).", "door")
	listenerReservations = desc("door_reservations_total",
		"Calls from clients on existing reservations, by listener (door), call (begin, extend, settle or cancel) "+
			"and verdict (done, denied or failed). Creating a reservation counts as a check.", "door", "call", "verdict")
	listenerDuration = desc("door_duration_seconds",
		"Time taken to decide calls from clients, by listener (door). A batch is one call.", "door")
)

// Describe implements prometheus.Collector.
func (d Doors) Describe(out chan<- *prometheus.Desc) {
	out <- listenerChecks
	out <- listenerDegraded
	out <- listenerReservations
	out <- listenerDuration
}

// Collect implements prometheus.Collector.
func (d Doors) Collect(out chan<- prometheus.Metric) {
	for name, c := range d {
		s := c.Stats()
		for verdict, n := range map[string]uint64{"allowed": s.Allowed, "denied": s.Denied, "failed": s.Failed} {
			out <- prometheus.MustNewConstMetric(listenerChecks, prometheus.CounterValue, float64(n), name, verdict)
		}
		out <- prometheus.MustNewConstMetric(listenerDegraded, prometheus.CounterValue, float64(s.Degraded), name)
		out <- listenerHistogram(name, c.Latency())
		if name != door.GRPC && name != door.HTTP && name != door.LLM { // the other listeners have no reservations
			continue
		}
		calls := map[string]door.CallStats{"begin": s.Begin, "extend": s.Extend, "settle": s.Settle, "cancel": s.Cancel}
		for call, n := range calls {
			for verdict, n := range map[string]uint64{"done": n.Done, "denied": n.Denied, "failed": n.Failed} {
				out <- prometheus.MustNewConstMetric(listenerReservations, prometheus.CounterValue, float64(n),
					name, call, verdict)
			}
		}
	}
}

func listenerHistogram(name string, l door.Latency) prometheus.Metric {
	buckets := make(map[float64]uint64, len(l.Buckets))
	for bound, n := range l.Buckets {
		buckets[bound.Seconds()] = n
	}
	histogram := prometheus.MustNewConstHistogram(listenerDuration, l.Count, l.Sum.Seconds(), buckets, name)
	if len(l.Exemplars) == 0 {
		return histogram
	}
	exemplars := make([]prometheus.Exemplar, len(l.Exemplars))
	for i, e := range l.Exemplars {
		labels := prometheus.Labels{"trace_id": hex.EncodeToString(e.TraceID[:])}
		exemplars[i] = prometheus.Exemplar{Value: e.Duration.Seconds(), Labels: labels, Timestamp: e.Began}
	}
	return prometheus.MustNewMetricWithExemplars(histogram, exemplars...)
}
