package peers

import (
	"sync/atomic"
	"time"
)

const (
	// slowLink is the round-trip time from which waiting for the previous frame is worse than sending
	// more frames.
	slowLink   = 500 * time.Microsecond
	slowWindow = 8
)

// A window is how many frames of checks may be in flight before the peer dequeues one. It is 1 on a
// fast link, where a second frame would cost a fifth more CPU. A link is judged by the fastest answer
// of its connection, because load delays answers too, and more frames would add to that load.
type window struct{ frames atomic.Uint64 } // 0 before the first answer

func (w *window) size() uint64 { return max(w.frames.Load(), 1) }

func (w *window) reset() { w.frames.Store(0) }

func (w *window) observe(took time.Duration) {
	switch frames := w.frames.Load(); {
	case took < slowLink && frames != 1:
		w.frames.Store(1)
	case frames == 0:
		w.frames.CompareAndSwap(0, slowWindow)
	}
}

// hasWindowLocked reports whether another frame may be sent. Checks of leased keys do not widen the
// window: they would take tokens that the owner is about to share out, which makes the shares less fair.
func (p *Peer) hasWindowLocked() bool {
	inFlight := p.frames - p.dequeued
	return inFlight == 0 || p.urgent && inFlight < p.window.size()
}
