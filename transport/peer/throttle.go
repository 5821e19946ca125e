package peer

import (
	"net"
	"runtime"

	"google.golang.org/grpc/credentials"
)

// A throttle is a semaphore that limits how many inbound TLS handshakes compute at once.
//
// A whole fleet dials a new owner at the same moment. Without the limit, its gossip probes would wait behind
// all those handshakes. It would be declared dead, and the fleet would overload the next owner in the same way.
type throttle chan struct{}

// newThrottle returns a throttle that leaves half of the threads to other work.
func newThrottle() throttle { return make(throttle, max(runtime.GOMAXPROCS(0)/2, 1)) }

func (t throttle) acquire() { t <- struct{}{} }

func (t throttle) release() { <-t }

// handshake performs the server's handshake. It holds a slot until its first write, except while it
// reads. The later steps need none: if each of them queued behind new arrivals, all handshakes of
// a fleet would end together, after their clients have given up.
func (t throttle) handshake(
	creds credentials.TransportCredentials, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	t.acquire()
	conn := &throttledConn{Conn: raw, throttle: t}
	defer conn.endThrottling()
	return creds.ServerHandshake(conn)
}

// A throttledConn frees its slot during I/O, so that a slow or silent client delays no other.
type throttledConn struct {
	net.Conn
	throttle throttle // nil after endThrottling
}

// Read implements net.Conn.
func (c *throttledConn) Read(b []byte) (int, error) {
	if c.throttle != nil {
		c.throttle.release()
		defer c.throttle.acquire()
	}
	return c.Conn.Read(b)
}

// Write implements net.Conn.
func (c *throttledConn) Write(b []byte) (int, error) {
	c.endThrottling()
	return c.Conn.Write(b)
}

func (c *throttledConn) endThrottling() {
	if c.throttle != nil {
		c.throttle.release()
		c.throttle = nil
	}
}
