package peers

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// An Outgoing is a source of frames for a peer's stream of checks.
type Outgoing interface {
	// AppendFrame appends the next frame to b. If there is none, it returns b unchanged and false.
	AppendFrame(b []byte, refs *LimitRefs) (frame []byte, ok bool)
}

// A messageQueue buffers the frames of outgoing ownership messages and bundled calls. Delivery is best
// effort: messages for a disconnected peer are dropped, and so are the oldest if the queue is full.
type messageQueue struct {
	set     *Set
	mu      sync.Mutex
	waiting [][]byte // its spare capacity keeps the buffers of sent messages for reuse

	// Only the sending goroutine uses these.
	sending [][]byte
	sent    int // how many of sending have been sent
}

const (
	// maxMessages limits the length of a messageQueue.
	maxMessages = 4096
	// bundleBytes is the size up to which a bundle takes further messages.
	bundleBytes = 64 << 10
)

// Post queues an ownership message if the peer is connected. It copies the message and does not
// block. Call Wake after the last of a series.
func (p *Peer) Post(message []byte) {
	if p.IsUp() {
		p.set.Messages.Add(1)
		p.set.MessageBytes.Add(uint64(p.messages.add(func(b []byte) []byte { return protocol.AppendOwnership(b, message) })))
	}
}

// add queues the frame that encode appends, and returns its size.
func (m *messageQueue) add(encode func(b []byte) []byte) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := len(m.waiting)
	if n == maxMessages {
		oldest := m.waiting[0]
		n = copy(m.waiting, m.waiting[1:])
		m.waiting[n] = oldest
	}
	m.waiting = slices.Grow(m.waiting[:n], 1)[:n+1]
	m.waiting[n] = encode(m.waiting[n][:0])
	return len(m.waiting[n])
}

// AppendFrame implements Outgoing.
func (m *messageQueue) AppendFrame(b []byte, _ *LimitRefs) (frame []byte, ok bool) {
	if m.sent == len(m.sending) {
		m.mu.Lock()
		m.waiting, m.sending, m.sent = m.sending[:0], m.waiting, 0
		m.mu.Unlock()
	}
	if m.sent == len(m.sending) {
		return b, false
	}
	first := m.sending[m.sent]
	m.sent++
	if !m.set.bundles() {
		return append(b, first...), true
	}
	frame = protocol.AppendBundled(protocol.AppendBundle(b, m.set.cfg.Settings()), first)
	for ; m.sent < len(m.sending) && len(frame)+len(m.sending[m.sent]) <= bundleBytes; m.sent++ {
		frame = protocol.AppendBundled(frame, m.sending[m.sent])
	}
	return frame, true
}

// A holdEndQueue buffers the outcomes of holds at the peer until they are sent.
type holdEndQueue struct {
	soon, later atomic.Bool // a timer is running with holdEndDelay, or with commitDelay

	mu      sync.Mutex
	waiting []protocol.HoldEnd
	due     bool                // some end has to travel with the next frame
	frame   protocol.HoldsFrame // used only by the sending goroutine
}

// How long the end of a hold waits for another frame to travel with.
const (
	holdEndDelay = time.Millisecond
	commitDelay  = 20 * time.Millisecond
)

// commitBatch is how many commits are worth a frame before commitDelay has passed.
const commitBatch = 32

// EndHold queues the outcome of a hold for the peer. If it cannot be delivered, the peer charges
// the held cost when the hold expires.
func (p *Peer) EndHold(e protocol.HoldEnd) { p.queueHoldEnd(e, &p.holdEnds.soon, holdEndDelay) }

// CommitLater is EndHold for a commit that is not urgent, and so shares its frame with others.
func (p *Peer) CommitLater(e protocol.HoldEnd) { p.queueHoldEnd(e, &p.holdEnds.later, commitDelay) }

func (p *Peer) queueHoldEnd(e protocol.HoldEnd, armed *atomic.Bool, delay time.Duration) {
	if !p.IsUp() {
		return
	}
	h := &p.holdEnds
	h.mu.Lock()
	if len(h.waiting) < maxWaiting {
		h.waiting = append(h.waiting, e)
	}
	h.due = h.due || delay < commitDelay || len(h.waiting) >= commitBatch
	h.mu.Unlock()
	if !armed.Swap(true) {
		time.AfterFunc(delay, func() {
			armed.Store(false)
			h.mu.Lock()
			h.due = true
			h.mu.Unlock()
			p.Wake()
		})
	}
}

// AppendFrame implements Outgoing.
func (h *holdEndQueue) AppendFrame(b []byte, _ *LimitRefs) (frame []byte, ok bool) {
	h.mu.Lock()
	n := 0
	if h.due {
		n = min(len(h.waiting), protocol.MaxHoldEnds)
		h.due = n < len(h.waiting)
	}
	h.frame.Ends = append(h.frame.Ends[:0], h.waiting[:n]...)
	h.waiting = slices.Delete(h.waiting, 0, n)
	h.mu.Unlock()
	if n == 0 {
		return b, false
	}
	return protocol.AppendHolds(b, &h.frame), true
}

func (h *holdEndQueue) clear() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.waiting = nil
}
