package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/node"
)

var (
	notifications = desc("notifications_total",
		"Threshold notifications, by state: made (spooled), delivered, or refused by the receiver.", "state")
	notificationFailures = desc("notification_failures_total",
		"Failed attempts to write notifications to disk, to send them, or to add a key to the full watch list.", "at")
	notificationOldest = desc("notification_oldest_seconds",
		"Age of the oldest undelivered notification, or 0 if there is none.")
	notificationBytes = desc("notification_spool_bytes",
		"Size of the undelivered notifications on disk.")
	notificationWatched = desc("notification_watched_keys",
		"Keys whose quotas this node is comparing with their thresholds.")

	notificationDescs = []*prometheus.Desc{
		notifications, notificationFailures, notificationOldest, notificationBytes, notificationWatched,
	}
)

func collectNotifications(
	s *node.NotificationStats,
	counter func(*prometheus.Desc, uint64, ...string),
	gauge func(*prometheus.Desc, float64, ...string),
) {
	counter(notifications, s.Made, "made")
	counter(notifications, s.Delivered, "delivered")
	counter(notifications, s.Refused, "refused")
	counter(notificationFailures, s.WriteFailures, "disk")
	counter(notificationFailures, s.SendFailures, "receiver")
	counter(notificationFailures, s.Unwatched, "watch_list")
	gauge(notificationOldest, s.Oldest.Seconds())
	gauge(notificationBytes, float64(s.SpoolBytes))
	gauge(notificationWatched, float64(s.Watched))
}
