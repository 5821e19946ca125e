// Package cacheshare learns which share of a customer's prompts their provider reads from its cache.
//
// Each node learns from its own settlements. One that has none for a customer asks the members, so that the
// share survives a rolling restart and a load balancer's change of nodes. The package does not persist shares.
package cacheshare
