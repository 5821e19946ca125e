package protect

import "github.com/drossel-dev/drossel/bucket"

// hungCalls counts the calls in flight that no longer occupy a slot. The limit learns only from
// calls that begin and end, so a few calls that never end must not hold all its slots.
type hungCalls struct {
	count        int64
	before       uint64         // all hung calls have a lower number than this
	lastActivity bucket.Instant // when a call last began or ended
}

// stallTimeout returns how long the backend must be idle, with no call beginning or ending, before
// the calls in flight count as hung. It also bounds how long a filtered window waits for
// informative calls.
func (b *baseline) stallTimeout() bucket.Instant {
	return bucket.Instant(max(probeInterval, 10*b.median))
}

// isFull reports whether all slots of the limit are occupied.
func (c *Controller) isFull() bool { return c.inFlight-c.hung.count >= c.limit.slots() }

// hungAt returns when the calls in flight will count as hung, unless a call begins or ends first.
func (c *Controller) hungAt() bucket.Instant {
	if !c.isFull() || c.inFlight >= c.cfg.Most {
		return never
	}
	return c.hung.lastActivity + c.limit.baseline.stallTimeout()
}

// freeSlot marks just enough calls as hung to admit one more.
func (c *Controller) freeSlot() {
	c.hung.count, c.hung.before = c.inFlight-c.limit.slots()+1, c.nextCall
}

func (h *hungCalls) end(now bucket.Instant, call *Call) {
	h.lastActivity = now
	if call.number < h.before && h.count > 0 {
		h.count--
	}
}
