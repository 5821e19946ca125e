package api

import (
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// Sending a check straight to the owner of its key saves a hop. A hot key, however, is better
// spread over all nodes, which then decide it with leases. A key may be hot because of other
// clients, so a few checks are sent to an arbitrary node as probes.

// The last probeCount of every probeInterval checks are probes. They are consecutive, so that few
// batches are delayed by a hop.
const probeCount, probeInterval = 32, 4096

// route sets the preferred endpoint of pc, which is the client's nth check, and returns its key
// hint.
func (c *Client) route(pc *pendingCheck, n uint64, now time.Time) keyHint {
	s := c.hints.count(pc.hash, now)
	if !s.isHot() && n%probeInterval < probeInterval-probeCount {
		pc.owner = s.owner
	}
	if pc.entry != nil { // stick to one node, or each would lease a share of the key for this client
		if number, ok := pc.entry.endpoint(); ok {
			pc.owner = number
		}
	}
	return s
}

// waitsForOwnerLocked reports whether pc should stay queued for its owner instead of going to e. It
// does if the owner is healthy, unless the owner's window is full and its calls are slow.
func (c *Client) waitsForOwnerLocked(pc *pendingCheck, e *endpoint, now time.Time) bool {
	if pc.owner == 0 || pc.owner == e.number || len(pc.tried) > 0 {
		return false
	}
	owner := c.byNumber[pc.owner]
	if owner == nil || !owner.isHealthy() {
		return false
	}
	if owner.isBusy(now) { // a forwarded check would cost both nodes
		return true
	}
	maxWait := min(c.cfg.Deadline/4, pc.deadline.due.Sub(now)/2)
	if owner.batchesInFlight >= maxBatchesInFlight && now.Sub(owner.lastSentAt) >= maxWait {
		return false
	}
	if owner.batchesInFlight >= maxBatchesInFlight && !c.reroutePending {
		c.reroutePending = true
		time.AfterFunc(maxWait, c.reroute)
	}
	return true
}

// reroute sends queued checks to other nodes if their owner has stopped answering.
func (c *Client) reroute() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reroutePending = false
	c.sendLocked()
}

func (e *endpoint) isHealthy() bool { return e.ready && e.backoff == 0 && !e.removed }

// assignNumberLocked gives a new endpoint the lowest free number.
func (c *Client) assignNumberLocked(e *endpoint) {
	for e.number = 1; e.number != 0; e.number++ {
		if other := c.byNumber[e.number]; other == nil || other.removed {
			c.byNumber[e.number] = e
			return
		}
	}
}

// endpointNumberLocked returns the number of the endpoint whose last response came from the named
// node, or 0.
func (c *Client) endpointNumberLocked(node string) uint16 {
	for _, e := range c.endpoints {
		if e.node == node && node != "" {
			return e.number
		}
	}
	return 0
}

// learnOwnersLocked updates the owner hints from the response to a batch.
func (c *Client) learnOwnersLocked(e *endpoint, batch []*pendingCheck, out *drosselv1.CheckBatchResponse) {
	e.node = out.GetNode()
	for i, pc := range batch {
		switch d := out.GetResults()[i].GetDecision(); {
		case d == nil && e.isBusy(time.Now()): // a refusal says nothing about the owner
		case policy.DecidedBy(d.GetDecidedBy()) != policy.Owner || d.GetDegraded():
			c.hints.setOwner(pc.hash, 0)
		case d.GetNode() != e.node: // the check was forwarded
			c.hints.setOwner(pc.hash, c.endpointNumberLocked(d.GetNode()))
		}
	}
}
