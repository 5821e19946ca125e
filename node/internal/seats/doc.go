// Package seats bounds the leases that clients outside the cluster hold through one node. Each holder gets a share of its key and costs
// the owner memory, so no caller may have any number of them.
//
// It does not know tokens or limits: a client without a seat asks for each check, and is denied nothing.
package seats
