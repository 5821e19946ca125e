package api

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/lease"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/lending"
)

const (
	// maxHoldings bounds the checks that a client decides itself, and maxHeldBytes the size of each. So all fit into one call.
	maxHoldings, maxHeldBytes = MaxBatch, 2048
	// tendEvery is how often holdings are looked at, while there are any.
	tendEvery = 25 * time.Millisecond
	// leaseCallWithin is how long a call about leases may take. No check waits for it.
	leaseCallWithin = 400 * time.Millisecond
)

// holdings are the hot checks of a client with ClientConfig.Leases.
type holdings struct {
	byHash sync.Map // of *holding
	count  atomic.Int64
	due    chan *holding // those that are busy; it has room for all
	added  chan struct{} // there is a new one
	calls  sync.WaitGroup
	stop   func() // returns when the leases have been returned
}

// recognized is what a client knows of a check before it asks.
type recognized struct {
	hash    uint64
	holding *holding // or nil
}

// decideHere decides a check with a lease, if it can.
func (c *Client) decideHere(ctx context.Context, req *policy.Request, d *policy.Decision) (r recognized, ok bool) {
	if r.hash = c.keys.hash(req); c.held.count.Load() == 0 || !lending.Covers(req) {
		return r, false
	}
	found, _ := c.held.byHash.Load(r.hash)
	h, _ := found.(*holding)
	if h == nil || !h.isFor(req) || ctx.Err() != nil {
		return r, false
	}
	r.holding = h
	ok, send := h.decide(max(req.Cost, 1), d)
	if send {
		c.held.due <- h
	}
	if ok {
		c.counts.byLease.Add(1)
	}
	return r, ok
}

// hold gives a check a holding, unless the client has as many as most.
func (c *Client) hold(a *asking, req *policy.Request, most int64) {
	if !c.cfg.Leases || a.holding != nil || a.size > maxHeldBytes || !lending.Covers(req) || c.held.count.Load() >= most {
		return
	}
	if door.Bounded(a.msg.GetAttributes()) != nil { // a node would refuse the whole call
		return
	}
	h := &holding{hash: a.hash, holder: rand.Uint64(), borrower: lease.ClientBorrower(), check: policy.Request{
		Policy: req.Policy, Key: req.Key, Parts: slices.Clone(req.Parts), Attributes: maps.Clone(req.Attributes), Priority: req.Priority,
	}}
	h.msg, _ = message(&h.check) // as was done for a.msg
	if c.held.count.Add(1) <= maxHoldings {
		if _, taken := c.held.byHash.LoadOrStore(h.hash, h); !taken {
			a.holding = h
			select {
			case c.held.added <- struct{}{}:
			default:
			}
			return
		}
	}
	c.held.count.Add(-1)
}

func (c *Client) startLeasing() {
	stop, done := make(chan struct{}), make(chan struct{})
	c.held.due, c.held.added = make(chan *holding, maxHoldings), make(chan struct{}, 1)
	c.turn = rand.IntN(1 << 16) // or all clients would get to know the same nodes first, and have the same home
	c.held.stop = sync.OnceFunc(func() {
		close(stop)
		<-done
	})
	c.work.Go(func() {
		c.keepLeases(stop)
		c.returnLeases()
		close(done)
	})
}

// keepLeases sends the requests of all holdings until stop is closed.
func (c *Client) keepLeases(stop <-chan struct{}) {
	var tend <-chan time.Time
	for {
		var due []*holding
		select {
		case <-stop:
			return
		case h := <-c.held.due:
			for due = append(due, h); len(c.held.due) > 0; {
				due = append(due, <-c.held.due)
			}
		case <-c.held.added:
		case <-tend:
			due, tend = c.held.tend(), nil
		}
		c.sendLeases(due)
		if tend == nil && c.held.count.Load() > 0 {
			tend = time.After(tendEvery)
		}
	}
}

// tend forgets the holdings that have ended, and returns those that have a request to send.
func (s *holdings) tend() (due []*holding) {
	for hash, found := range s.byHash.Range {
		switch send, drop := found.(*holding).tend(); {
		case send:
			due = append(due, found.(*holding))
		case drop:
			s.byHash.Delete(hash)
			s.count.Add(-1)
		}
	}
	return due
}

// returnLeases ends all holdings. It waits for answers that are on their way, whose tokens would else be lost.
func (c *Client) returnLeases() {
	c.held.calls.Wait()
	var due []*holding
	for _, found := range c.held.byHash.Range {
		if h := found.(*holding); h.end() {
			due = append(due, h)
		}
	}
	c.sendLeases(due)
	c.held.calls.Wait()
}

// sendLeases sends the request of each holding to the owner of its key, or to another node, which passes it on.
func (c *Client) sendLeases(due []*holding) {
	if len(due) == 0 {
		return
	}
	calls := make(map[*endpoint][]*holding)
	c.mu.Lock()
	other := c.anyEndpointLocked()
	for _, h := range due {
		e := c.numbered[uint16(h.owner.Load())]
		if e == nil || !e.isWell() {
			e = other
		}
		calls[e] = append(calls[e], h)
	}
	c.mu.Unlock()
	for e, all := range calls {
		c.held.calls.Go(func() { c.callLeases(e, all) })
	}
}

// anyEndpointLocked returns an endpoint that is well, or else one that is connected, or nil.
func (c *Client) anyEndpointLocked() (found *endpoint) {
	for _, i := range rand.Perm(len(c.endpoints)) {
		if e := c.endpoints[i]; e.isWell() {
			return e
		} else if e.ready {
			found = e
		}
	}
	return found
}

// callLeases makes one call about leases. It fails if e is nil.
func (c *Client) callLeases(e *endpoint, all []*holding) {
	in := new(drosselv1.CheckBatchRequest)
	for _, h := range all {
		in.Leases = append(in.Leases, h.request())
	}
	var out *drosselv1.CheckBatchResponse
	err := errUndecided
	if e != nil {
		ctx, cancel := context.WithTimeout(c.life, leaseCallWithin)
		defer cancel()
		c.counts.leaseCalls.Add(1)
		out, err = e.checks.CheckBatch(ctx, in)
	}
	for i, h := range all {
		switch code := status.Code(err); {
		case len(out.GetGrants()) == len(all):
			g := readGrant(out.GetGrants()[i])
			c.mu.Lock()
			e.node = out.GetNode()
			owner := c.numberOfLocked(g.Owner)
			c.mu.Unlock()
			h.answered(&g, owner)
		case err == nil, code == codes.Unauthenticated, code == codes.PermissionDenied: // the node lends nothing, or not to this client
			h.answered(new(lending.Grant), 0)
		default:
			h.answered(nil, 0)
		}
	}
}
