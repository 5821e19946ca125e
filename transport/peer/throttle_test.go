package peer

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A blockedSigner counts its calls, which wait until proceed is closed.
type blockedSigner struct {
	crypto.Signer
	calls   atomic.Int64
	proceed chan struct{}
}

func (s *blockedSigner) Sign(rand io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	s.calls.Add(1)
	<-s.proceed
	return s.Signer.Sign(rand, digest, opts)
}

// A deafConn never reads, so the server's first write blocks.
type deafConn struct {
	net.Conn
	done <-chan struct{}
}

func (c deafConn) Read([]byte) (int, error) {
	<-c.done
	return 0, io.EOF
}

// Only a few handshakes compute at once, and clients that stall before or after their hello hold no slot.
func TestHandshakesAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys := Keys{Secrets: [][]byte{[]byte("a")}, Seeds: [][]byte{bytes.Repeat([]byte("a"), 32)}}
		client, err := newTrust(keys, false)
		if err != nil {
			t.Fatal(err)
		}
		n := New(Config{})
		if err := n.SetKeys(keys); err != nil {
			t.Fatal(err)
		}
		cert := n.trust.Load().derivedCert
		signer := &blockedSigner{Signer: cert.PrivateKey.(crypto.Signer), proceed: make(chan struct{})}
		cert.PrivateKey = signer

		var accepted atomic.Int64
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		connect := func(speak func(net.Conn)) {
			near, far := net.Pipe()
			t.Cleanup(func() { near.Close() })
			running.Go(func() { speak(near) })
			running.Go(func() {
				if _, _, err := (serverCreds{n}).handshake(far); err == nil {
					accepted.Add(1)
				}
			})
		}
		slots := int64(cap(n.handshakes))
		for range slots {
			connect(func(c net.Conn) { _, _ = c.Write([]byte{tlsHandshakeRecord}) })
		}
		synctest.Wait()
		config := client.clientConfig()
		config.NextProtos = []string{"h2"}
		for range slots {
			connect(func(c net.Conn) { _ = tls.Client(deafConn{c, t.Context().Done()}, config).Handshake() })
		}
		synctest.Wait()
		const healthy = 10
		for range healthy {
			connect(func(c net.Conn) { _ = tls.Client(c, config).Handshake() })
		}
		synctest.Wait()
		if got := signer.calls.Load(); got != slots {
			t.Errorf("%d handshakes compute at once, want %d", got, slots)
		}
		close(signer.proceed)
		synctest.Wait()
		if got := accepted.Load(); got != healthy || len(n.handshakes) != 0 {
			t.Errorf("%d of %d clients are accepted, and %d slots are still held", got, healthy, len(n.handshakes))
		}
	})
}

// A handshake that has sent its first reply finishes although newer ones hold all slots.
func TestBegunHandshakeDoesNotQueueAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := make(throttle, 1)
		near, far := net.Pipe()
		defer near.Close()
		slots.acquire()
		conn := &throttledConn{Conn: far, throttle: slots}
		go func() { _, _ = io.Copy(near, near) }()
		done := false
		go func() {
			_, _ = conn.Write([]byte{1})
			slots.acquire() // for a newer handshake
			_, _ = conn.Read(make([]byte, 1))
			conn.endThrottling()
			done = true
		}()
		synctest.Wait()
		if !done || len(slots) != 1 {
			t.Errorf("done: %v, with %d slots held; want only that of the newer handshake", done, len(slots))
		}
	})
}
