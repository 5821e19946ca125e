package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/node"
)

var (
	usageEvents = desc("usage_events_total",
		"Usage events, by state: made (spooled), delivered, or refused by the sink.", "state")
	usageAmount = desc("usage_amount_total",
		"Usage in spooled events, ignoring refunds, by policy and unit.", "policy", "unit")
	usageGaps = desc("usage_gaps_total",
		"Events that report lost usage.")
	usageDamaged = desc("usage_damaged_lines_total",
		"Unreadable lines in the usage files on disk.")
	usageFailures = desc("usage_failures_total",
		"Failed attempts to write usage to disk or to send it to the sink.", "at")
	usageUnmetered = desc("usage_unmetered_total",
		"Requests of metered policies whose usage could not be recorded, by whether they were allowed or denied.", "result")
	usageBytes = desc("usage_spool_bytes",
		"Size of the undelivered usage events on disk.")
	usageFull = desc("usage_spool_full",
		"1 while the usage spool is full or unwritable, else 0.")
	usageOldest = desc("usage_oldest_event_seconds",
		"Age of the oldest undelivered usage event, or 0 if there is none.")
	usageWaiting = desc("usage_waiting_requests",
		"Open reservations, and requests that another node may have metered already.")
	usageUnusual = desc("usage_unusual_subjects",
		"Customers whose usage today is far above their recent days. One node reports it for the cluster.", "policy")

	usageDescs = []*prometheus.Desc{
		usageEvents, usageAmount, usageGaps, usageDamaged, usageFailures,
		usageUnmetered, usageBytes, usageFull, usageOldest, usageWaiting, usageUnusual,
	}
)

func collectUsage(
	s *node.UsageStats,
	counter func(*prometheus.Desc, uint64, ...string),
	gauge func(*prometheus.Desc, float64, ...string),
) {
	counter(usageEvents, s.Made, "made")
	counter(usageEvents, s.Delivered, "delivered")
	counter(usageEvents, s.Refused, "refused")
	counter(usageGaps, s.Gaps)
	counter(usageDamaged, s.Damaged)
	counter(usageFailures, s.WriteFailures, "disk")
	counter(usageFailures, s.SendFailures, "sink")
	counter(usageUnmetered, s.Unmetered, "allowed")
	counter(usageUnmetered, s.Denied, "denied")
	gauge(usageBytes, float64(s.SpoolBytes))
	gauge(usageFull, oneIf(s.Full))
	gauge(usageOldest, s.Oldest.Seconds())
	gauge(usageWaiting, float64(s.Waiting))
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
