package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/transport"
)

// Peer is the connection to one other member, with the checks that wait to be sent to it, and those that wait for its answer.
//
// What waits leaves in one frame. The next frame leaves when the peer has taken the last one off its stream, so frames grow with the
// load, and a check that comes alone waits for nothing; there is no timer in this.
type Peer struct {
	// Member is what membership says of it. Its state may have changed since.
	Member ring.Member
	// Leases is what Config.Leases has returned for this peer.
	Leases Outgoing

	set      *Set
	cancel   context.CancelFunc
	wake     chan struct{} // one token while there may be something to send
	tried    chan struct{} // closed once the first attempt to connect is over
	version  atomic.Uint32 // of the frames on its connection
	boot     atomic.Uint64 // of the process at the other end of it
	secure   atomic.Bool   // its connection is encrypted
	latency  latency
	rpc      rpc
	messages messages
	holdEnds holdEnds
	tickets  atomic.Pointer[Tickets]

	mu       sync.Mutex
	state    state
	lastErr  error
	queue    []*Call // to be sent; nil where the caller gave up
	queued   int     // of them not nil
	slots    []slot  // sent
	free     []uint32
	frames   uint64 // of checks, sent on this connection
	dequeued uint64 // of them taken by the peer
	late     lateCalls
	stall    stall
}

// Boot returns the incarnation of the process that there was a connection to last, or what membership says while there was none.
func (p *Peer) Boot() uint64 { return cmp.Or(p.boot.Load(), p.Member.Boot) }

// slot holds a call that was sent. Its generation is part of the call's number on the wire, so that an answer that
// comes after the deadline is not taken for that of the slot's next call.
type slot struct {
	call       *Call
	generation uint32
}

type state uint8

const (
	connecting state = iota // for the first time: checks wait for it
	up
	down // the last attempt failed: failure rules decide checks at once
	closed
)

func (s state) String() string { return [...]string{"connecting", "up", "down", "closed"}[s] }

const (
	// window is how many frames of checks may be under way that the peer has not taken yet. With two, as many checks travel in twice
	// as many frames, which costs a fifth more CPU a check.
	window = 1
	// maxWaiting bounds the checks of one peer that are queued or sent; failure rules decide what is more at once.
	maxWaiting = 1 << 16
	// maxFrameChecks keeps a frame well under transport.MaxFrameBytes.
	maxFrameChecks = 1024
	// maxFrameCells is how many bytes of operations on cells make a frame full.
	maxFrameCells = 64 << 10

	dialTimeout    = time.Second
	minBackoff     = 50 * time.Millisecond
	maxBackoff     = time.Second
	refusedBackoff = 10 * time.Second

	generationShift = 32
	slotMask        = 1<<generationShift - 1
	firstSlots      = 64
)

var errTooManyFrames = errors.New("the peer says that it took more frames than it was sent")

// connect returns a peer whose goroutine keeps it connected until it is closed.
func (s *Set) connect(m ring.Member) *Peer {
	ctx, cancel := context.WithCancel(context.Background())
	p := &Peer{Member: m, set: s, cancel: cancel, wake: make(chan struct{}, 1), tried: make(chan struct{})}
	p.messages.set = s
	p.Leases = s.cfg.Leases(p)
	s.connections.Go(func() { p.run(ctx) })
	return p
}

// Speaks says whether the peer understands frames of a version. One that was never connected is taken to.
func (p *Peer) Speaks(version uint8) bool {
	v := p.version.Load()
	return v == 0 || v >= uint32(version)
}

// Latency is how long an answer of the peer usually takes, at the slow end.
func (p *Peer) Latency() time.Duration { return p.latency.get() }

// Answered notes how long an answer took.
func (p *Peer) Answered(took time.Duration) { p.latency.observe(took) }

// setState changes the state. In any state but up nothing can wait, except for the first connection.
func (p *Peer) setState(s state, err error) {
	p.mu.Lock()
	if p.state == connecting {
		close(p.tried)
	}
	if p.state == closed {
		s = closed
	}
	p.state, p.lastErr = s, err
	var lost []*Call
	var late []*Late
	if s >= down {
		lost, late = p.takeAllLocked(), p.takeLateLocked()
	}
	p.mu.Unlock()
	if s >= down {
		p.holdEnds.clear()
	}
	loseAll(late)
	for _, c := range lost {
		c.fail(transport.Unreachable)
	}
}

// GiveUp completes all checks that wait for the peer, so that their callers ask elsewhere.
func (p *Peer) GiveUp() {
	p.mu.Lock()
	lost := p.takeAllLocked()
	p.mu.Unlock()
	for _, c := range lost {
		c.fail(transport.Unreachable)
	}
}

func (p *Peer) close() {
	p.setState(closed, nil)
	p.cancel()
}

// run connects, and connects again, until ctx ends.
func (p *Peer) run(ctx context.Context) {
	log := p.set.cfg.Logger.With("peer", p.Member.ID, "address", p.Member.Peer)
	backoff := minBackoff
	for ctx.Err() == nil {
		conn, err := p.dial(ctx)
		if err == nil {
			safe, ok := conn.(interface{ Encrypted() bool })
			p.secure.Store(ok && safe.Encrypted())
			log.Info("peer connected", "tls", p.secure.Load())
			backoff = minBackoff
			err = p.talk(ctx, conn)
		}
		if ctx.Err() != nil {
			break
		}
		p.setState(down, err)
		wait := backoff/2 + rand.N(backoff/2)
		if errors.Is(err, transport.ErrRefused) {
			wait = refusedBackoff // no use in asking often: somebody has to change a setting
		}
		level := slog.LevelWarn
		if backoff > minBackoff {
			level = slog.LevelDebug // said already
		}
		log.Log(ctx, level, "peer not reached; it is tried again and again; "+
			"if it should be up, check that it runs and that its port for peers is open", "error", err, "retry", wait)
		backoff = min(2*backoff, maxBackoff)
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
	}
	p.setState(closed, nil)
}

func (p *Peer) dial(ctx context.Context) (transport.Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := p.set.cfg.Dial(ctx, p.Member.Peer)
	if err != nil {
		return nil, err
	}
	if h := conn.Hello(); h.ID != p.Member.ID {
		conn.Close()
		return nil, fmt.Errorf("%w: at the address of %s answers %s", transport.ErrRefused, p.Member.ID, h.ID)
	}
	return conn, nil
}

// talk sends and receives until the connection ends, and returns why.
func (p *Peer) talk(ctx context.Context, conn transport.Peer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(ctx, func() { conn.Close() }) // whoever is blocked in it returns
	defer stop()
	p.mu.Lock()
	p.frames, p.dequeued, p.stall = 0, 0, stall{}
	p.mu.Unlock()
	p.version.Store(uint32(conn.Version()))
	p.boot.Store(conn.Hello().Boot)
	if hello := p.set.cfg.Hello; hello != nil {
		hello(conn.Hello())
	}
	tickets := &Tickets{peer: p}
	defer tickets.close()
	if p.Speaks(transport.QueuesVersion) {
		p.tickets.Store(tickets)
	}
	p.rpc.open(conn.Bulk()) // first, so that a peer that is up can be called
	p.setState(up, nil)
	p.set.cfg.Connected()
	var both sync.WaitGroup
	both.Go(func() { cancel(p.receive(conn.Checks())) })
	both.Go(func() { cancel(p.rpc.receive(conn.Bulk())) })
	if err := p.send(ctx, conn.Checks(), tickets); errors.Is(err, io.EOF) {
		<-ctx.Done() // the stream has ended, and the receiving side is being told why
	} else {
		cancel(err)
	}
	conn.Close()
	both.Wait()
	p.rpc.fail()
	return context.Cause(ctx)
}

// IsUp says whether the peer is connected.
func (p *Peer) IsUp() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state == up
}

// IsEncrypted says whether the peer is connected with TLS.
func (p *Peer) IsEncrypted() bool { return p.IsUp() && p.secure.Load() }

// State returns how the connection is, for people: connecting, up, down or closed, and what is wrong with it.
func (p *Peer) State() (state string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state.String(), p.lastErr
}

// Wake has the peer look for something to send.
func (p *Peer) Wake() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}
