package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/soheilhy/cmux"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/credentials"

	"github.com/drossel-dev/drossel/node/keyfiles"
)

// tlsFlags are what serve is told about TLS at its doors.
type tlsFlags struct {
	files keyfiles.ServerFiles
	from  *keyfiles.Server // nil: plain text
}

func (f *tlsFlags) addTo(flags *pflag.FlagSet) {
	flags.StringVar(&f.files.Cert, "tls-cert", "", "`FILE` with the certificate of this node's doors, in PEM, followed by those of the authorities between; with it all of them speak TLS. It is read again when it changes")
	flags.StringVar(&f.files.Key, "tls-key", "", "`FILE` with its private key (default: that of --tls-cert)")
	flags.StringVar(&f.files.ClientCA, "tls-client-ca", "", "`FILE` with authorities: callers have to show a certificate by one of them, but for health checks")
}

// prepare reads the files, and says what is wrong.
func (f *tlsFlags) prepare(log *slog.Logger) (err error) {
	if f.files.Cert == "" {
		if f.files.Key != "" || f.files.ClientCA != "" {
			return errors.New("--tls-key and --tls-client-ca need --tls-cert")
		}
		return nil
	}
	if f.from, err = keyfiles.Open(f.files, log); err != nil {
		return fmt.Errorf("--tls-cert: %w", err)
	}
	return nil
}

// The protocols that a client can choose, as TLS names them. Clients of gRPC know only the first; all others that know it know the second as well, and
// JSON is served by that.
const (
	protocolGRPC = "h2"
	protocolJSON = "http/1.1"
)

// over returns a listener whose connections speak TLS, if there is a certificate.
func (f *tlsFlags) over(l net.Listener, protocols ...string) net.Listener {
	if f.from == nil || l == nil {
		return l
	}
	return tls.NewListener(l, f.from.TLS(protocols...))
}

// metrics are what a scrape shows of the certificate.
func (f *tlsFlags) metrics() []prometheus.Collector {
	if f.from == nil {
		return nil
	}
	return []prometheus.Collector{prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "drossel_certificate_expiry_timestamp_seconds", Help: "Unix time at which the certificate of the doors ceases to be valid.",
	}, func() float64 { return float64(f.from.Expires().Unix()) })}
}

// sessionOf returns the TLS of a connection, nil if it has none. A listener that gRPC and HTTP share has wrapped it.
func sessionOf(c net.Conn) *tls.Conn {
	if shared, ok := c.(*cmux.MuxConn); ok {
		c = shared.Conn
	}
	session, _ := c.(*tls.Conn)
	return session
}

// overTLS are the credentials of a gRPC server whose listener speaks TLS already.
type overTLS struct {
	credentials.TransportCredentials
}

// ServerHandshake implements credentials.TransportCredentials.
func (overTLS) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	session := sessionOf(c)
	if session == nil {
		return nil, nil, errors.New("a connection without TLS")
	}
	if err := session.Handshake(); err != nil { // gRPC has set a deadline
		return nil, nil, err
	}
	return c, credentials.TLSInfo{
		State: session.ConnectionState(), CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity},
	}, nil
}

// Info implements credentials.TransportCredentials.
func (overTLS) Info() credentials.ProtocolInfo {
	return credentials.ProtocolInfo{SecurityProtocol: "tls"}
}

// Clone implements credentials.TransportCredentials.
func (c overTLS) Clone() credentials.TransportCredentials { return c }

type sessionKey struct{}

// withSessions has a server of HTTP know the TLS of connections that came over a shared listener, and bounds what it logs of those that fail.
func withSessions(s *http.Server, logger *slog.Logger) {
	s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if session := sessionOf(c); session != nil {
			return context.WithValue(ctx, sessionKey{}, session)
		}
		return ctx
	}
	next := s.Handler
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if session, ok := r.Context().Value(sessionKey{}).(*tls.Conn); ok && r.TLS == nil {
			state := session.ConnectionState()
			r.TLS = &state
		}
		next.ServeHTTP(w, r)
	})
	s.ErrorLog = log.New(&handshakes{others: s.ErrorLog, log: logger}, "", 0)
}

// handshakes takes what a server of HTTP logs. Anybody can connect and not speak TLS, as port scanners do, so of that there is a line a minute.
type handshakes struct {
	others       *log.Logger
	log          *slog.Logger
	failed, last atomic.Int64
}

// Write implements io.Writer.
func (h *handshakes) Write(line []byte) (int, error) {
	if !bytes.Contains(line, []byte("TLS handshake error")) {
		h.others.Print(string(line))
		return len(line), nil
	}
	n, last, now := h.failed.Add(1), h.last.Load(), time.Now().Unix()
	if now-last >= 60 && h.last.CompareAndSwap(last, now) {
		h.log.Warn("connections have failed because they do not speak TLS as this node does; this is the last of them; "+
			"check that callers use TLS, and the certificates of both sides", "failed", n,
			"error", string(bytes.TrimSpace(line)))
	}
	return len(line), nil
}
