package callers

import (
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/transport"
)

// Door accepts connections while their callers may have more. Listeners of one door share its pool.
type Door struct {
	pool   *Pool
	log    *slog.Logger
	known  table
	logged atomic.Int64 // Unix time of the last line in the log
}

// NewDoor returns a door for connections of a pool.
func NewDoor(pool *Pool, log *slog.Logger) *Door { return &Door{pool: pool, log: log} }

// Over returns l without the connections that are refused.
func (d *Door) Over(l net.Listener) net.Listener { return &listener{l, d} }

type listener struct {
	net.Listener
	door *Door
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		from := transport.NetworkOf(c.RemoteAddr())
		if caller := l.door.known.connect(l.door.pool, from); caller != nil {
			return newConn(c, l.door, from, caller), nil
		}
		l.door.report(c.RemoteAddr())
		c.Close()
	}
}

// report says now and then that connections are refused.
func (d *Door) report(from net.Addr) {
	last, now := d.logged.Load(), time.Now().Unix()
	if now-last >= 60 && d.logged.CompareAndSwap(last, now) {
		d.log.Warn("connections are refused, because callers have too many; this is the last of them; "+
			"have callers reuse connections, or raise --max-connections", "refused", d.pool.Refused(), "from", from.String(),
			"open", d.pool.Taken())
	}
}

type conn struct {
	net.Conn
	door *Door
	from netip.Prefix
	addr *address

	moved  atomic.Bool // it counts for another caller than its address
	mu     sync.Mutex  // guards:
	counts *Caller     // for whom it counts; nil if it is closed
}

func newConn(c net.Conn, d *Door, from netip.Prefix, caller *Caller) *conn {
	out := &conn{Conn: c, door: d, from: from, counts: caller}
	out.addr = &address{c.RemoteAddr(), caller, out}
	return out
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.mu.Lock()
	if c.counts != nil {
		c.door.pool.Give(&c.counts.connections, 1)
		c.door.known.disconnect(c.from, c.addr.caller)
		c.counts = nil
	}
	c.mu.Unlock()
	return c.Conn.Close()
}

// countFor has the connection count for another caller.
func (c *conn) countFor(other *Caller) bool {
	if c.moved.Load() {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.moved.Load() || c.counts == nil {
		return true
	}
	if !c.door.pool.Move(&c.counts.connections, &other.connections) {
		return false
	}
	c.counts = other
	c.moved.Store(true)
	return true
}

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.addr }

// address is that of a caller who is known. Whatever wraps the connection passes it on.
type address struct {
	net.Addr
	caller *Caller
	conn   *conn
}

// Of returns the caller at the other end of a connection that a Door has accepted, nil for others.
func Of(addr net.Addr) *Caller {
	if a, ok := addr.(*address); ok {
		return a.caller
	}
	return nil
}

// CountFor has a connection that a Door has accepted, given the address at its other end, count for who has shown on it who he is, and no more for that
// address. The first one stays. It is false if he has too many connections; then nothing has changed.
func CountFor(addr net.Addr, c *Caller) bool {
	a, ok := addr.(*address)
	return !ok || a.conn.countFor(c)
}
