package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/node"
)

var (
	usageEvents   = desc("usage_events_total", "Usage events that were made, delivered, or refused by the sink.", "state")
	usageAmount   = desc("usage_amount_total", "Usage that has become events, without refunds, by policy and unit.", "policy", "unit")
	usageGaps     = desc("usage_gaps_total", "Reports of usage that was lost.")
	usageDamaged  = desc("usage_damaged_lines_total", "Lines with usage on disk that could not be read.")
	usageFailures = desc("usage_failures_total", "Attempts to write usage to the disk, or to send it to the sink, that have failed.", "at")
	usageMissed   = desc("usage_unmetered_total", "Requests of metered policies whose usage could not be kept, by what became of them.", "result")
	usageBytes    = desc("usage_spool_bytes", "Size of the usage events that wait on disk.")
	usageFull     = desc("usage_spool_full", "1 while the spool for usage is full or can't be written; else 0.")
	usageOldest   = desc("usage_oldest_event_seconds", "Age of the oldest usage event that is not delivered; 0 if there is none.")
	usageWaiting  = desc("usage_waiting_requests", "Open reservations, and requests of which it is not known yet whether another node has metered them.")

	usageDescriptions = []*prometheus.Desc{usageEvents, usageAmount, usageGaps, usageDamaged, usageFailures, usageMissed, usageBytes, usageFull, usageOldest, usageWaiting}
)

func collectUsage(s *node.UsageStats, counter func(*prometheus.Desc, uint64, ...string), gauge func(*prometheus.Desc, float64, ...string)) {
	counter(usageEvents, s.Made, "made")
	counter(usageEvents, s.Delivered, "delivered")
	counter(usageEvents, s.Refused, "refused")
	counter(usageGaps, s.Gaps)
	counter(usageDamaged, s.Damaged)
	counter(usageFailures, s.WriteFailures, "disk")
	counter(usageFailures, s.SendFailures, "sink")
	counter(usageMissed, s.Unmetered, "allowed")
	counter(usageMissed, s.Denied, "denied")
	gauge(usageBytes, float64(s.SpoolBytes))
	gauge(usageFull, oneIf(s.Full))
	gauge(usageOldest, s.Oldest.Seconds())
	gauge(usageWaiting, float64(s.Waiting))
}

func oneIf(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
