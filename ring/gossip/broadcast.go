package gossip

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"
)

// Memberlist can wait for its broadcasts itself, but that wait cannot be cancelled. It lasts for the whole timeout
// if the other members leave meanwhile, because no more packets are sent. It also does if memberlist confuses the
// message with another of the same length, as when several nodes leave together.

// retransmitMult is how many packets carry a broadcast, for each digit of the number of members.
const retransmitMult = 4

// retransmits returns how many packets carry a broadcast. It is 0 without other members.
func retransmits(others int) int {
	return retransmitMult * int(math.Ceil(math.Log10(float64(others+1))))
}

var errBroadcast = errors.New("timeout waiting for the broadcast")

// broadcast calls queue, which is Memberlist.UpdateNode or Memberlist.Leave. It then waits until enough packets
// were sent, or no other member remains.
func (g *Gossip) broadcast(queue func(timeout time.Duration) error, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_ = queue(time.Nanosecond) // it fails only by timing out
	before, _ := g.traffic.read()
	g.traffic.spreadSoon()
	for {
		packets, changed := g.traffic.read()
		if packets-before >= retransmits(g.roster.countOthers()) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return errBroadcast
		}
	}
}

// traffic counts the packets that may carry broadcasts. The zero value is ready for concurrent use.
type traffic struct {
	queued chan struct{} // capacity 1; signals a new broadcast, unless it is nil

	mu      sync.Mutex
	packets int
	changed chan struct{} // nil unless it was read since the last note
}

// note adds to the count, and wakes the readers.
func (t *traffic) note(packets int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.packets += packets
	if t.changed != nil {
		close(t.changed)
		t.changed = nil
	}
}

// read returns the count, and a channel that the next note closes.
func (t *traffic) read() (packets int, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changed == nil {
		t.changed = make(chan struct{})
	}
	return t.packets, t.changed
}
