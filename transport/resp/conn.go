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
	// maxCommandBytes bounds a command. The longest known script has 2,226 bytes.
	maxCommandBytes = 64 << 10
	// maxInlineBytes bounds a command that is a line of words, as people type it.
	maxInlineBytes = 1 << 10
	// firstBytes is the buffer of a connection until it sends more at once.
	firstBytes = 1 << 10
	// patience is how long a client has to shake hands, to finish a command or a transaction, and to take its replies.
	patience = 10 * time.Second
)

// serve answers one connection until it ends.
func (s *Server) serve(c net.Conn) {
	defer c.Close()
	defer context.AfterFunc(s.closing, func() { c.Close() })()
	defer context.AfterFunc(s.draining, func() { c.SetReadDeadline(time.Now()) })()
	session := newSession(s, c)
	defer session.stopTracking()
	if secure, ok := c.(*tls.Conn); ok {
		ctx, cancel := context.WithTimeout(s.draining, patience)
		defer cancel()
		if secure.HandshakeContext(ctx) != nil {
			return
		}
		session.caller.TLS = new(secure.ConnectionState())
	}
	buf, waiting := make([]byte, 0, firstBytes), false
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
		unfinished := len(buf) > 0 || session.queued != nil
		switch {
		case unfinished && (!waiting || session.finished > before):
			c.SetReadDeadline(time.Now().Add(patience))
		case !unfinished && waiting:
			c.SetReadDeadline(time.Time{})
		}
		waiting = unfinished
	}
}

// send writes the replies that there are.
func (s *session) send() {
	if len(s.out.bytes) == 0 {
		return
	}
	if now := time.Now(); s.writeBy.Sub(now) < patience { // not each time: that would move a timer for each command
		s.writeBy = now.Add(patience + time.Second)
		s.conn.SetWriteDeadline(s.writeBy)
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
	errTooLong = fmt.Errorf("a command may have %d bytes, or %d as a line of words", maxCommandBytes, maxInlineBytes)
	errTLS     = errors.New("this door does not speak TLS: use redis:// for rediss://, or give the node --tls-cert")
)

// tlsHandshake is the first byte that a client of TLS sends.
const tlsHandshake = 0x16

// readCommand reads the first command of b, which is not empty, into room. If the command is not whole, rest is b.
func readCommand(b []byte, room [][]byte) (words [][]byte, rest []byte, err error) {
	defer func() {
		if recover() != nil { // redcon slices by a length that it has not checked
			words, rest, err = nil, b, errLength
		}
	}()
	switch {
	case b[0] == tlsHandshake:
		return nil, b, errTLS
	case b[0] != '*' && len(b) >= maxInlineBytes && bytes.IndexByte(b[:maxInlineBytes], '\n') < 0:
		return nil, b, errTooLong
	}
	whole, words, _, rest, err := redcon.ReadNextCommand(b, room)
	if err == nil && !whole && len(b) >= maxCommandBytes {
		err = errTooLong
	}
	return words, rest, err
}
