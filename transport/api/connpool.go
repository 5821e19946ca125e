package api

import (
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
)

const (
	// maxQueuedPerConn limits the queued calls on one connection. A node allows 1,000 concurrent
	// calls per connection, and room must remain for checks and settlements.
	maxQueuedPerConn = 500
	// extraConnIdleTimeout is how long an additional connection may stay idle.
	extraConnIdleTimeout = time.Minute
)

// A connPool holds the connections to one node. The first carries all kinds of calls. More are
// opened when many calls are waiting in the node's queues.
type connPool struct {
	dial func() (*grpc.ClientConn, error)

	mu    sync.Mutex
	conns []*pooledConn // nil after close
}

type pooledConn struct {
	conn    *grpc.ClientConn
	waiting int
}

// use runs a call that may be queued at the node, on a connection that has room for it.
func (p *connPool) use(call func(*grpc.ClientConn) error) error {
	pc, err := p.acquire()
	if err != nil {
		return err
	}
	err = call(pc.conn)
	p.mu.Lock()
	defer p.mu.Unlock()
	pc.waiting--
	return err
}

func (p *connPool) acquire() (*pooledConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns == nil {
		return nil, errClosed
	}
	i := slices.IndexFunc(p.conns, func(pc *pooledConn) bool { return pc.waiting < maxQueuedPerConn })
	if i < 0 {
		conn, err := p.dial()
		if err != nil {
			return nil, err
		}
		i, p.conns = len(p.conns), append(p.conns, &pooledConn{conn: conn})
	}
	p.conns[i].waiting++
	return p.conns[i], nil
}

func (p *connPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, pc := range p.conns {
		pc.conn.Close()
	}
	p.conns = nil
}
