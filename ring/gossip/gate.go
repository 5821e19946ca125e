package gossip

import (
	"net"
	"sync"

	"github.com/hashicorp/memberlist"
)

// A gatedTransport asks Config.Enter whether to admit each incoming connection. It needs no timeout
// of its own, because memberlist closes connections that send nothing valid within TCPTimeout.
type gatedTransport struct {
	*memberlist.NetTransport
	enter   func(addr net.Addr) (known func(), ok bool)
	streams chan net.Conn

	shutdownOnce      sync.Once
	stopping, stopped chan struct{}
	done              sync.WaitGroup
}

func newGatedTransport(t *memberlist.NetTransport, enter func(net.Addr) (func(), bool)) *gatedTransport {
	g := &gatedTransport{
		NetTransport: t, enter: enter,
		streams: make(chan net.Conn), stopping: make(chan struct{}), stopped: make(chan struct{}),
	}
	g.done.Go(g.forward) // ends with Shutdown
	return g
}

// StreamCh implements memberlist.Transport.
func (g *gatedTransport) StreamCh() <-chan net.Conn { return g.streams }

// forward passes admitted connections to memberlist. It keeps receiving until the underlying
// transport has shut down, which would otherwise block on sending a connection.
func (g *gatedTransport) forward() {
	for {
		select {
		case c := <-g.NetTransport.StreamCh():
			release, ok := g.enter(c.RemoteAddr())
			if !ok {
				c.Close()
				continue
			}
			c = &admittedConn{c, release}
			select {
			case g.streams <- c:
			case <-g.stopping:
				c.Close()
			}
		case <-g.stopped:
			return
		}
	}
}

// Shutdown implements memberlist.Transport.
func (g *gatedTransport) Shutdown() (err error) {
	g.shutdownOnce.Do(func() {
		close(g.stopping)
		err = g.NetTransport.Shutdown()
		close(g.stopped)
		g.done.Wait()
	})
	return err
}

// An admittedConn counts against the limit of Config.Enter until it is closed. Gossip connections
// are short-lived, so they are not released on authentication.
type admittedConn struct {
	net.Conn
	release func()
}

// Close implements net.Conn.
func (c *admittedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
