package api

import "sync/atomic"

// ClientStats are what a Client has done so far.
type ClientStats struct {
	// Checks are all, Batches the calls that they went in.
	Checks, Batches uint64
	// ByLease are the checks that the client has decided itself, and LeaseCalls its calls about leases.
	ByLease, LeaseCalls uint64
	// Reservations are the calls about reservations, and Repeats how often one of them was made again, at the same node or another.
	Reservations, Repeats uint64
	// ByFallback are the checks and reservations that no node has decided, and Errors the calls without an answer: wrong ones, and those whose caller left.
	ByFallback, Errors uint64
	// Endpoints are the nodes that are known, and Ready those of them that can be asked now.
	Endpoints, Ready int
}

type clientCounts struct{ checks, batches, byLease, leaseCalls, reservations, repeats, byRule, errors atomic.Uint64 }

// Stats returns the counts so far.
func (c *Client) Stats() ClientStats {
	n := &c.counts
	s := ClientStats{
		Checks: n.checks.Load(), Batches: n.batches.Load(), Reservations: n.reservations.Load(), Repeats: n.repeats.Load(),
		ByFallback: n.byRule.Load(), Errors: n.errors.Load(), ByLease: n.byLease.Load(), LeaseCalls: n.leaseCalls.Load(),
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
