package sim

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport"
)

// A cpu makes the work of a node take virtual time. As in a busy Go process, a goroutine that the network wakes
// waits in the run queue, and one that a timer wakes does not.
type cpu struct {
	lag  atomic.Int64  // the wait in the run queue, a time.Duration
	cost time.Duration // of sending or receiving a frame

	mu     sync.Mutex
	freeAt time.Time // when the work so far is done
}

// attach makes a node run on c.
func (c *cpu) attach(cfg *node.Config) {
	connect := cfg.Connect
	cfg.Connect = func(own transport.Hello, secret []byte) (node.Network, node.Membership) {
		network, membership := connect(own, secret)
		return cpuNetwork{network, c}, membership
	}
}

// Gosched waits in the run queue. A node measures its lag with it.
func (c *cpu) Gosched() { time.Sleep(time.Duration(c.lag.Load()) + c.queue(0)) }

// queue adds work, and returns the time until it is done.
func (c *cpu) queue(work time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	wait := max(0, time.Until(c.freeAt)) + work
	c.freeAt = time.Now().Add(wait)
	return wait
}

type cpuNetwork struct {
	node.Network
	*cpu
}

func (n cpuNetwork) Listen(h transport.Handler) (string, error) {
	return n.Network.Listen(cpuHandler{h, n.cpu})
}

func (n cpuNetwork) Dial(ctx context.Context, addr string) (transport.Peer, error) {
	p, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return cpuPeer{p, n.cpu}, nil
}

type cpuHandler struct {
	transport.Handler
	cpu *cpu
}

func (h cpuHandler) Serve(ctx context.Context, from transport.Hello, kind transport.Kind, s transport.Stream) error {
	return h.Handler.Serve(ctx, from, kind, cpuStream{s, h.cpu})
}

type cpuPeer struct {
	transport.Peer
	cpu *cpu
}

func (p cpuPeer) Checks() transport.Stream { return cpuStream{p.Peer.Checks(), p.cpu} }
func (p cpuPeer) Bulk() transport.Stream   { return cpuStream{p.Peer.Bulk(), p.cpu} }

type cpuStream struct {
	transport.Stream
	cpu *cpu
}

// Send delays only later work. Its caller may hold a lock, and virtual time stands still while others wait for that.
func (s cpuStream) Send(frame []byte) error {
	s.cpu.queue(s.cpu.cost)
	return s.Stream.Send(frame)
}

func (s cpuStream) Recv() ([]byte, error) {
	began := time.Now()
	frame, err := s.Stream.Recv()
	if err != nil {
		return nil, err
	}
	if time.Since(began) > 0 { // a backlog is read without waiting again
		time.Sleep(time.Duration(s.cpu.lag.Load()))
	}
	time.Sleep(s.cpu.queue(s.cpu.cost))
	return frame, nil
}

func TestSimulatedWorkQueuesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c cpu
		c.lag.Store(int64(10 * ms))
		c.queue(3 * ms)
		c.queue(4 * ms)
		for _, want := range []time.Duration{17 * ms, 10 * ms} {
			began := time.Now()
			c.Gosched()
			if waited := time.Since(began); waited != want {
				t.Errorf("waited %v, want %v", waited, want)
			}
		}
	})
}
