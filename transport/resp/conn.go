package resp

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/tidwall/redcon"
)

const (
	// maxCommandBytes is the maximum size of a command. The longest known script has 2,226 bytes.
	maxCommandBytes = 64 << 10
	// maxInlineBytes is the maximum size of an inline command, as typed by a person.
	maxInlineBytes = 1 << 10
	// initialBufferBytes is the initial size of a connection's read buffer, which grows on demand.
	initialBufferBytes = 1 << 10
	// ioTimeout is how long a client may take to complete the TLS handshake, to finish a command or
	// transaction, or to read its replies.
	ioTimeout = 10 * time.Second
)

// serve serves one connection until it is closed.
func (s *Server) serve(c net.Conn) {
	defer c.Close()
	defer context.AfterFunc(s.closing, func() { c.Close() })()
	defer context.AfterFunc(s.draining, func() { c.SetReadDeadline(time.Now()) })()
	session := newSession(s, c)
	defer session.stopTracking()
	if tlsConn, ok := c.(*tls.Conn); ok {
		ctx, cancel := context.WithTimeout(s.draining, ioTimeout)
		defer cancel()
		if tlsConn.HandshakeContext(ctx) != nil {
			return
		}
		session.caller.TLS = new(tlsConn.ConnectionState())
	}
	buf, hasDeadline := make([]byte, 0, initialBufferBytes), false
	for !session.ended && s.draining.Err() == nil {
		n, err := c.Read(buf[len(buf):cap(buf)])
		if err != nil && n == 0 {
			return
		}
		buf = buf[:len(buf)+n]
		before := session.finished
		rest := session.feed(buf)
		if len(buf) == cap(buf) && cap(buf) < maxCommandBytes {
			buf = make([]byte, 0, 2*cap(buf))
		}
		buf = append(buf[:0], rest...)
		// Idle connections have no deadline. An unfinished command or transaction gets one, which
		// is renewed only when the client completes a command or transaction.
		unfinished := len(buf) > 0 || session.tx != nil
		switch {
		case unfinished && (!hasDeadline || session.finished > before):
			c.SetReadDeadline(time.Now().Add(ioTimeout))
		case !unfinished && hasDeadline:
			c.SetReadDeadline(time.Time{})
		}
		hasDeadline = unfinished
	}
}

// send writes the buffered replies to the connection.
func (s *session) send() {
	if len(s.out.bytes) == 0 {
		return
	}
	if now := time.Now(); s.writeDeadline.Sub(now) < ioTimeout { // avoids resetting a timer for every command
		s.writeDeadline = now.Add(ioTimeout + time.Second)
		s.conn.SetWriteDeadline(s.writeDeadline)
	}
	if _, err := s.conn.Write(s.out.bytes); err != nil {
		s.ended = true
	}
	if s.out.bytes = s.out.bytes[:0]; cap(s.out.bytes) > maxCommandBytes {
		s.out.bytes = nil
	}
}

var (
	errLength  = errors.New("a length is out of range")
	errTooLong = fmt.Errorf("a command may have at most %d bytes, or %d if it is inline",
		maxCommandBytes, maxInlineBytes)
	errTLS = errors.New("this listener does not use TLS: use redis:// instead of rediss://, " +
		"or start the node with --tls-cert")
)

// tlsHandshake is the first byte of a TLS ClientHello record.
const tlsHandshake = 0x16

// readCommand parses the first command in b, which must not be empty, and appends its arguments to
// buf. If the command is incomplete, rest is b.
func readCommand(b []byte, buf [][]byte) (argv [][]byte, rest []byte, err error) {
	defer func() {
		if recover() != nil { // redcon slices by an unchecked length
			argv = nil
			rest = b
			err = errLength
		}
	}()
	switch {
	case b[0] == tlsHandshake:
		return nil, b, errTLS
	case b[0] != '*' && len(b) >= maxInlineBytes && bytes.IndexByte(b[:maxInlineBytes], '\n') < 0:
		return nil, b, errTooLong
	}
	complete, argv, _, rest, err := redcon.ReadNextCommand(b, buf)
	if err == nil && !complete && len(b) >= maxCommandBytes {
		err = errTooLong
	}
	return argv, rest, err
}
