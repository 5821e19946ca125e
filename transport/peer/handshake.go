package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"

	"github.com/drossel-dev/drossel/transport"
)

// answering are the credentials of the side that is dialed. TLS and plain HTTP/2 come to one port, and differ in the first
// byte.
type answering struct{ n *Network }

const firstOfTLS = 0x16 // a record with a part of the handshake

// errPlain says what to do about a peer without TLS.
var errPlain = fmt.Errorf("%w: it does not use TLS, which this node requires: update it, or start this node with --peer-tls auto "+
	"until all are updated", transport.ErrRefused)

// ServerHandshake is called by gRPC with a deadline on the connection, which it closes after an error.
func (a answering) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, err := a.n.enter(raw)
	if err != nil {
		return nil, nil, err // whoever keeps the gate has logged it
	}
	safe, info, err := a.handshake(conn)
	if s, ok := conn.(*stranger); ok && err != nil {
		s.known() // gRPC closes raw alone
	}
	return safe, info, err
}

func (a answering) handshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	t := a.n.trust.Load()
	if !t.encrypts() {
		return insecure.NewCredentials().ServerHandshake(raw)
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(raw, first); err != nil {
		return nil, nil, io.EOF // somebody has looked whether the port is open
	}
	conn := &begun{Conn: raw, first: first}
	if first[0] == firstOfTLS {
		safe, info, err := credentials.NewTLS(t.server()).ServerHandshake(conn)
		if err != nil {
			a.n.refused(raw.RemoteAddr(), err)
		}
		return safe, info, err
	}
	if t.required {
		a.n.refused(raw.RemoteAddr(), errPlain)
		return nil, nil, errPlain
	}
	return insecure.NewCredentials().ServerHandshake(conn)
}

// ClientHandshake is not used: these are the credentials of a server.
func (answering) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.ErrUnsupported
}

func (answering) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

func (a answering) Clone() credentials.TransportCredentials { return a }

func (answering) OverrideServerName(string) error { return nil }

// refused logs a connection that ends before any hello. Anybody who reaches the port can bring that about, so the log has the first, the second, the
// fourth and so on.
func (n *Network) refused(addr net.Addr, err error) {
	level, times := slog.LevelDebug, n.refusals.Add(1)
	if times&(times-1) == 0 {
		level = slog.LevelWarn
	}
	n.cfg.Logger.Log(context.Background(), level, "refused a connection to the port for peers; "+
		"if it is a node of yours, compare the secrets and certificates of both", "address", addr.String(), "error", err, "times", times)
}

// begun is a connection whose first bytes were read already.
type begun struct {
	net.Conn
	first []byte
}

func (c *begun) Read(b []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.first)
	c.first = c.first[n:]
	return n, nil
}

// asking are the credentials of one dial with TLS. It keeps the error, of which gRPC passes on only the text.
type asking struct {
	credentials.TransportCredentials

	mu  sync.Mutex
	err error
}

// ClientHandshake returns when the other side has accepted this one as well. With TLS 1.3 the handshake of the dialer is over before that, and
// what is sent to somebody who has hung up may cost the alert that says why. gRPC waits for the first bytes of the other side in any case.
func (a *asking) ClientHandshake(ctx context.Context, name string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := a.TransportCredentials.ClientHandshake(ctx, name, raw)
	if _, encrypted := info.(credentials.TLSInfo); encrypted && err == nil {
		conn, err = accepted(ctx, conn)
	}
	a.mu.Lock()
	a.err = err
	a.mu.Unlock()
	return conn, info, err
}

func accepted(ctx context.Context, conn net.Conn) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	first := make([]byte, 1)
	_, err := io.ReadFull(conn, first)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &begun{Conn: conn, first: first}, nil
}

// explain returns the error of a dial as one that wraps transport.ErrRefused, if it is the certificate of either side that
// the other does not accept.
func (a *asking) explain(err error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	var record tls.RecordHeaderError
	switch {
	case errors.Is(a.err, transport.ErrRefused):
		return a.err
	case errors.As(a.err, &record):
		return fmt.Errorf("the peer does not use TLS, or something else answers at its address: %w", a.err)
	case a.err != nil && strings.Contains(a.err.Error(), "remote error: tls:"): // an alert, of which the library exports no type
		return fmt.Errorf("%w by the other side, whose log says why: %w", transport.ErrRefused, a.err)
	}
	return err
}

// channelOf returns what is known about the connection of a stream.
func channelOf(ctx context.Context) credentials.AuthInfo {
	if p, ok := peer.FromContext(ctx); ok {
		return p.AuthInfo
	}
	return nil
}
