// Package kafka sends usage events to a topic of Kafka, as CloudEvents in structured mode with the customer as the key. The producer is idempotent, and
// waits for all replicas that are in sync.
//
// It does not create the topic, and does not remove repeats between two sessions: readers take events with the same ID for one.
package kafka
