// Package estimates learns the typical cost of requests, so that a reservation holds little more
// than it needs. It does not share its estimates with other nodes.
package estimates
