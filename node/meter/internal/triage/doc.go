// Package triage distinguishes invalid usage events from a broken receiver, for the sinks of
// package meter.
//
// A rejection alone does not show which of the two is at fault. So an event is refused permanently
// only if the receiver rejects it while accepting others. Until then it is a suspect, and is
// retried after the other events.
//
// The package does not send anything itself, and never sleeps.
package triage
