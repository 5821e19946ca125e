package api

import (
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// A check that goes straight to the owner of its key saves a hop. But a busy key is better spread over all nodes, which then decide it with
// leases. A key may be busy because of other clients, so a few checks go to any node, to find out.

// Of each strayEvery checks the last strays go to any node. They follow each other, so that few calls have to wait for a hop.
const strays, strayEvery = 32, 4096

// route says which endpoint the nth check of the client should go to, and returns what is known of the check.
func (c *Client) route(a *asking, n uint64, now time.Time) slot {
	s := c.keys.count(a.hash, now)
	if !s.isHot() && n%strayEvery < strayEvery-strays {
		a.owner = s.owner
	}
	if a.holding != nil { // one node, or each would take a share of the key for this client
		if number, ok := a.holding.endpoint(); ok {
			a.owner = number
		}
	}
	return s
}

// waitsForOwnerLocked says whether a check is left for another endpoint than e: the owner of its key, if that is well.
func (c *Client) waitsForOwnerLocked(a *asking, e *endpoint, now time.Time) bool {
	if a.owner == 0 || a.owner == e.number || len(a.refused) > 0 {
		return false
	}
	o := c.numbered[a.owner]
	if o == nil || !o.isWell() {
		return false
	}
	patience := min(c.cfg.Deadline/4, a.until.Sub(now)/2)
	if o.underWay >= window && now.Sub(o.askedAt) >= patience {
		return false
	}
	if o.underWay >= window && !c.reroutes {
		c.reroutes = true
		time.AfterFunc(patience, c.reroute)
	}
	return true
}

// reroute gives checks to other nodes if their owner has stopped answering.
func (c *Client) reroute() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reroutes = false
	c.sendLocked()
}

func (e *endpoint) isWell() bool { return e.ready && e.rest == 0 && !e.leaves }

// numberLocked gives a new endpoint the lowest number that is free.
func (c *Client) numberLocked(e *endpoint) {
	for e.number = 1; e.number != 0; e.number++ {
		if other := c.numbered[e.number]; other == nil || other.leaves {
			c.numbered[e.number] = e
			return
		}
	}
}

// numberOfLocked returns the number of the endpoint that has last answered as a node, or 0.
func (c *Client) numberOfLocked(node string) uint16 {
	for _, e := range c.endpoints {
		if e.node == node && node != "" {
			return e.number
		}
	}
	return 0
}

// learnOwnersLocked takes in who has decided the checks of a call.
func (c *Client) learnOwnersLocked(e *endpoint, batch []*asking, out *drosselv1.CheckBatchResponse) {
	e.node = out.GetNode()
	for i, a := range batch {
		switch d := out.GetResults()[i].GetDecision(); {
		case policy.DecidedBy(d.GetDecidedBy()) != policy.Owner || d.GetDegraded():
			c.keys.setOwner(a.hash, 0)
		case d.GetNode() != e.node: // it took a hop
			c.keys.setOwner(a.hash, c.numberOfLocked(d.GetNode()))
		}
	}
}
