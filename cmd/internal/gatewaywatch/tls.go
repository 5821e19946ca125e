package gatewaywatch

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
)

// TLS is like tls.NewListener, and counts the handshakes in t.
func (t *Tally) TLS(l net.Listener, cfg *tls.Config) net.Listener { return tlsListener{l, cfg, t} }

type tlsListener struct {
	net.Listener
	cfg   *tls.Config
	tally *Tally
}

func (l tlsListener) Accept() (net.Conn, error) {
	plain, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	conn := tls.Server(plain, l.cfg)
	// Servers need the *tls.Conn itself. They share the result of this handshake, and their deadlines end it.
	go func() {
		if err := conn.Handshake(); !isHangUp(err) {
			l.tally.Add(err)
		}
	}()
	return conn, nil
}

// isHangUp reports whether the caller has gone away or stayed silent, as a TCP health check does.
func isHangUp(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return errors.Is(err, io.EOF) || (ok && (op.Op == "read" || op.Op == "write"))
}
