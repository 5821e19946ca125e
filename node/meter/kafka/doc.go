// Package kafka sends usage events to a Kafka topic, as CloudEvents in structured mode, keyed by
// customer. The producer is idempotent, and waits for all in-sync replicas.
//
// It does not create the topic, and does not deduplicate across producer sessions: consumers must
// treat events with the same ID as one.
package kafka
