package peer

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/drossel-dev/drossel/transport"
)

// helloTimeout is how long a connection may take to open a stream and send a valid hello. Nodes do
// so at once.
const helloTimeout = 10 * time.Second

var errTooManyPending = fmt.Errorf("%w: too many unauthenticated connections", transport.ErrRefused)

// A pendingConn is an incoming connection that counts as unauthenticated until release is called.
type pendingConn struct {
	net.Conn
	addr    pendingAddr
	release func() // stops the timeout and notifies Config.Enter; idempotent
}

// pendingAddr is the remote address of a pendingConn. TLS and gRPC pass the address through, which
// lets a stream's handler find the connection.
type pendingAddr struct {
	net.Addr
	conn *pendingConn
}

// admit asks Config.Enter whether to accept a connection, and starts its timeout. It returns raw
// itself if Enter is nil.
func (n *Network) admit(raw net.Conn) (net.Conn, error) {
	if n.cfg.Enter == nil {
		return raw, nil
	}
	release, ok := n.cfg.Enter(raw.RemoteAddr())
	if !ok {
		return nil, errTooManyPending
	}
	timeout, cancel := context.WithTimeout(context.Background(), helloTimeout)
	stop := context.AfterFunc(timeout, func() { raw.Close() })
	s := &pendingConn{Conn: raw, release: sync.OnceFunc(func() {
		stop()
		cancel()
		release()
	})}
	s.addr = pendingAddr{raw.RemoteAddr(), s}
	return s, nil
}

// Close implements net.Conn.
func (s *pendingConn) Close() error {
	s.release()
	return s.Conn.Close()
}

// RemoteAddr implements net.Conn.
func (s *pendingConn) RemoteAddr() net.Addr { return &s.addr }

// markAuthenticated records that the connection of a stream has sent a valid hello.
func markAuthenticated(ctx context.Context) {
	if p, ok := peer.FromContext(ctx); ok {
		if a, ok := p.Addr.(*pendingAddr); ok {
			a.conn.release()
		}
	}
}
