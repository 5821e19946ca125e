package strict

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/sony/gobreaker/v2"

	"github.com/drossel-dev/drossel/node/overview"
)

var (
	errorsDesc = prometheus.NewDesc("drossel_redis_errors_total",
		"Redis calls that failed, or were skipped because the server is down.", []string{"server", "kind"}, nil)
	openDesc = prometheus.NewDesc("drossel_redis_open",
		"1 while the circuit breaker of the Redis server is open, else 0.", []string{"server"}, nil)
)

// newLatency returns the latency histogram of one server. Its count is the number of calls made.
func newLatency(server string) prometheus.Histogram {
	return prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "drossel_redis_call_duration_seconds", Help: "Duration of Redis calls, including failed ones.",
		ConstLabels: prometheus.Labels{"server": server}, Buckets: prometheus.ExponentialBuckets(50e-6, 2, 13),
	})
}

// Describe implements prometheus.Collector.
func (c *Client) Describe(out chan<- *prometheus.Desc) {
	out <- errorsDesc
	out <- openDesc
	for _, e := range c.endpoints {
		e.counts.latency.Describe(out)
	}
}

// Collect implements prometheus.Collector.
func (c *Client) Collect(out chan<- prometheus.Metric) {
	for i, s := range c.Stats() {
		for kind := range numKinds {
			out <- prometheus.MustNewConstMetric(errorsDesc, prometheus.CounterValue,
				float64(s.Errors[kind]), s.Server, kind.String())
		}
		open := 0.0
		if s.Open {
			open = 1
		}
		out <- prometheus.MustNewConstMetric(openDesc, prometheus.GaugeValue, open, s.Server)
		c.endpoints[i].counts.latency.Collect(out)
	}
}

// callStats counts the calls to one server.
type callStats struct {
	calls   atomic.Uint64
	took    atomic.Int64
	latency prometheus.Histogram
	failed  [numKinds]atomic.Uint64

	// These leave out probes, which fail without harm while no check needs the server.
	asks, failedAsks atomic.Uint64
	lastError        atomic.Value // a string
}

func (c *callStats) addAsk(took time.Duration, err error) {
	c.add(took, err)
	c.asks.Add(1)
	if err != nil {
		c.lastError.Store(err.Error())
		c.failedAsks.Add(1)
	}
}

// ErrorCounts counts the calls of Ask for each server. A node passes them on to the doctor.
func (c *Client) ErrorCounts() (all []overview.ErrorCount) {
	for _, e := range c.endpoints {
		count := overview.ErrorCount{Kind: "redis", Name: e.name, Failed: e.counts.failedAsks.Load(), Calls: e.counts.asks.Load()}
		count.LastError, _ = e.counts.lastError.Load().(string)
		if cause := e.lastErr.Load(); cause != nil && e.breaker.State() != gobreaker.StateClosed {
			count.LastError = (*cause).Error() // the calls were only skipped
		}
		all = append(all, count)
	}
	return all
}

func (c *callStats) add(took time.Duration, err error) {
	if err != nil {
		kind := KindOf(err)
		c.failed[kind].Add(1)
		if kind == Down {
			return
		}
	}
	c.calls.Add(1)
	c.took.Add(int64(took))
	c.latency.Observe(took.Seconds())
}

func (c *callStats) snapshot() Stats {
	s := Stats{Calls: c.calls.Load(), Took: time.Duration(c.took.Load()), Errors: make(map[Kind]uint64)}
	for kind := range numKinds {
		if n := c.failed[kind].Load(); n > 0 {
			s.Errors[kind] = n
		}
	}
	return s
}
