// Package expiry implements temporary overrides: changes of a key's limits that end at a set time.
//
// A key has one permanent override, which may be empty, and a few temporary changes on top of it.
// Each change ends at its own time. A Schedule holds them all, together with the override that
// results for each period, and is stored in place of the text of an override.
//
// Nothing has to happen when a change ends. Every node that checks the key has the whole Schedule,
// and Active selects the override by that node's clock. The limits of two periods are different
// groups, so leases and cached denials of one are not used in the next. This holds while the owner
// is unreachable, and for a Schedule that returns from a backup. The owner drops ended changes
// afterwards, only to free their memory and to write the audit record.
//
// The package does not interpret limits, read a clock or store anything. Its caller supplies the
// function that merges two overrides, and the time.
package expiry
