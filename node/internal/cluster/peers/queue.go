package peers

import (
	"context"
	"time"
)

// Send queues a call. It returns false if the peer is down or stalled, or has too many waiting
// checks.
func (p *Peer) Send(c *Call) bool {
	p.mu.Lock()
	if p.state >= down || p.isStalledLocked() || p.queued+len(p.slots)-len(p.free) >= maxWaiting {
		p.mu.Unlock()
		return false
	}
	c.sent, c.index = false, len(p.queue)
	p.queue = append(p.queue, c)
	p.queued++
	wasUrgent := p.urgent
	p.urgent = wasUrgent || c.Check.Demand.Checks == 0
	signal := (p.queued == 1 || p.urgent != wasUrgent) && p.hasWindowLocked()
	p.set.scheduleSweep(c.Expires)
	p.mu.Unlock()
	if signal {
		p.Wake()
	}
	return true
}

// Await waits until a call is complete. If ctx is done first, it abandons the call and returns
// false.
func (p *Peer) Await(ctx context.Context, c *Call) bool {
	// A select costs several times as much as a plain receive, so it is avoided if possible.
	if ended := ctx.Done(); ended != nil && len(c.done) == 0 {
		select {
		case <-c.done:
			return true
		case <-ended:
			if p.Abandon(c) { // otherwise an answer has just arrived, and the cost may have been charged
				return false
			}
		}
	}
	<-c.done
	return true
}

// Abandon withdraws a call. It returns false if another goroutine is already completing it. If the
// check was sent, Call.Late later tells whether it was decided.
func (p *Peer) Abandon(c *Call) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case c.sent && c.index < len(p.slots) && p.slots[c.index].call == c:
		p.awaitLateLocked(c)
		p.takeSlotLocked(c.index)
		return true
	case !c.sent && c.index < len(p.queue) && p.queue[c.index] == c:
		p.takeQueuedLocked(c.index)
		return true
	}
	return false
}

func (p *Peer) takeSlotLocked(i int) *Call {
	s := &p.slots[i]
	c := s.call
	s.call = nil
	s.generation++
	p.free = append(p.free, uint32(i))
	return c
}

func (p *Peer) takeQueuedLocked(i int) *Call {
	c := p.queue[i]
	p.queue[i] = nil
	p.queued--
	return c
}

// expire removes the calls whose deadline has passed, and appends them to expired. The caller must
// complete them.
func (p *Peer) expire(now time.Duration, expired []*Call) []*Call {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.queue) == 0 && len(p.free) == len(p.slots) {
		return expired
	}
	expired = p.takeIfLocked(func(c *Call) bool {
		if c.Expires <= now && c.Caller != nil {
			c.Expires = max(c.Expires, p.set.cfg.Prolonged(c.Caller, c.FirstBegun))
		}
		if c.Expires > now {
			p.set.scheduleSweep(c.Expires)
			return false
		}
		p.noteTimeoutLocked(now)
		return true
	}, expired)
	p.compactLocked(0) // fill does not compact the queue while the peer is stalled
	return expired
}

// compactLocked drops the first sent entries of the queue, and all nil entries.
func (p *Peer) compactLocked(sent int) {
	kept := p.queue[:0]
	for _, c := range p.queue[sent:] {
		if c != nil {
			c.index = len(kept)
			kept = append(kept, c)
		}
	}
	clear(p.queue[len(kept):])
	p.queue = kept
}

// takeAllLocked removes and returns all calls.
func (p *Peer) takeAllLocked() []*Call {
	taken := p.takeIfLocked(func(*Call) bool { return true }, nil)
	p.queue = p.queue[:0]
	return taken
}

// takeIfLocked removes the calls for which want is true, and appends them to taken. The answers
// to those that were sent are still awaited, because the peer may charge them.
func (p *Peer) takeIfLocked(want func(*Call) bool, taken []*Call) []*Call {
	for i, c := range p.queue {
		if c != nil && want(c) {
			taken = append(taken, p.takeQueuedLocked(i))
		}
	}
	for i := range p.slots {
		if c := p.slots[i].call; c != nil && want(c) {
			p.awaitLateLocked(c)
			taken = append(taken, p.takeSlotLocked(i))
		}
	}
	return taken
}

// assignSlotLocked puts a call in a free slot, and returns its number on the wire.
func (p *Peer) assignSlotLocked(c *Call) uint64 {
	if len(p.free) == 0 {
		old := len(p.slots)
		p.slots = append(p.slots, make([]slot, max(initialSlots, old))...)
		for i := len(p.slots) - 1; i >= old; i-- {
			p.free = append(p.free, uint32(i))
		}
	}
	i := p.free[len(p.free)-1]
	p.free = p.free[:len(p.free)-1]
	p.slots[i].call = c
	c.sent, c.index = true, int(i)
	return p.numberLocked(int(i))
}

// numberLocked returns the number on the wire of the call in a slot.
func (p *Peer) numberLocked(i int) uint64 {
	return uint64(p.slots[i].generation)<<generationShift | uint64(i)
}
