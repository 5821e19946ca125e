package e2e

import (
	"bytes"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// relay passes connections on, until it is cut.
type relay struct {
	addr string
	l    net.Listener
	mu   sync.Mutex
	all  []net.Conn
	// silent has all that is sent get lost, while the connections stay open.
	silent atomic.Bool
	delay  time.Duration
}

func newRelay(t *testing.T, to string) *relay {
	t.Helper()
	return newSlowRelay(t, "tcp", to, 0)
}

// newSlowRelay returns a relay that delays each direction.
func newSlowRelay(t *testing.T, network, to string, delay time.Duration) *relay {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{addr: l.Addr().String(), l: l, delay: delay}
	t.Cleanup(r.cut)
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			into, err := net.Dial(network, to)
			if err != nil {
				from.Close()
				continue
			}
			r.mu.Lock()
			r.all = append(r.all, from, into)
			r.mu.Unlock()
			go r.carry(into, from)
			go r.carry(from, into)
		}
	}()
	return r
}

func (r *relay) carry(to, from net.Conn) {
	if r.delay > 0 {
		to = newDelayedConn(to, r.delay)
	}
	defer to.Close()
	b := make([]byte, 32<<10)
	for {
		n, err := from.Read(b)
		if err == nil && !r.silent.Load() {
			_, err = to.Write(b[:n])
		}
		if err != nil {
			return
		}
	}
}

func (r *relay) cut() {
	r.l.Close()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.all {
		c.Close()
	}
}

// A delayedConn delivers each write after a delay, without making the next one wait for it.
type delayedConn struct {
	net.Conn
	writes chan delayedWrite
}

type delayedWrite struct {
	data []byte
	at   time.Time
}

func newDelayedConn(to net.Conn, delay time.Duration) net.Conn {
	c := delayedConn{to, make(chan delayedWrite, 1024)}
	go func() {
		defer to.Close()
		for w := range c.writes {
			<-time.After(time.Until(w.at.Add(delay))) // the simulated distance; no test waits for it
			to.Write(w.data)
		}
	}()
	return c
}

func (c delayedConn) Write(p []byte) (int, error) {
	c.writes <- delayedWrite{bytes.Clone(p), time.Now()}
	return len(p), nil
}

func (c delayedConn) Close() error {
	close(c.writes)
	return nil
}
