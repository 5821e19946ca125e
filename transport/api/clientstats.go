package api

import "sync/atomic"

// ClientStats holds the cumulative counters of a Client.
type ClientStats struct {
	// Checks counts all checks, and Batches the calls that carried them.
	Checks, Batches uint64
	// ByLease counts the checks that the client decided locally, and LeaseCalls its calls to manage
	// leases.
	ByLease, LeaseCalls uint64
	// Reservations counts reservation calls, and Repeats their retries at the same or another node.
	Reservations, Repeats uint64
	// ByFallback counts the checks and reservations that no node decided. Errors counts the calls
	// that failed, because they were invalid or the caller gave up.
	ByFallback, Errors uint64
	// Endpoints is the number of known nodes, and Ready the number that are connected and serving.
	Endpoints, Ready int
}

type clientCounts struct {
	checks, batches, byLease, leaseCalls atomic.Uint64
	reservations, repeats                atomic.Uint64
	byFallback, errors                   atomic.Uint64
}

// Stats returns a snapshot of the client's counters.
func (c *Client) Stats() ClientStats {
	n := &c.counts
	s := ClientStats{
		Checks: n.checks.Load(), Batches: n.batches.Load(),
		ByLease: n.byLease.Load(), LeaseCalls: n.leaseCalls.Load(),
		Reservations: n.reservations.Load(), Repeats: n.repeats.Load(),
		ByFallback: n.byFallback.Load(), Errors: n.errors.Load(),
	}
	s.Checks += s.ByLease
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.endpoints {
		s.Endpoints++
		if e.ready {
			s.Ready++
		}
	}
	return s
}
