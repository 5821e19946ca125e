// Package overridecmd defines "drossel override", which sets, removes, lists and imports per-key
// overrides. It chooses the limit that a rate or quota without a name refers to, and shows the
// effect of a change.
//
// It does not change policies (policycmd does), or the tiers of customers (accesscmd does).
package overridecmd
