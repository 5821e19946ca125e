package keyfiles

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// pair returns a certificate for a name, signed by itself, and its key, in PEM.
func pair(t *testing.T, name string) (cert, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})
}

// shown connects, and returns the name of the certificate that the server shows, and the connection.
func shown(t *testing.T, s *Server) (string, *tls.Conn) {
	t.Helper()
	here, there := net.Pipe()
	server := tls.Server(there, s.TLS("h2"))
	go io.Copy(server, server) // ends with the connection
	client := tls.Client(here, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	if err := client.Handshake(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		here.Close()
		there.Close()
	})
	return client.ConnectionState().PeerCertificates[0].Subject.CommonName, client
}

// TestServerReloadsFiles: a new pair is used from the next connection on, however it came; a half-written one is not, and no connection ends for it.
func TestServerReloadsFiles(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	var log bytes.Buffer
	for _, name := range []string{"one", "two", "three"} {
		cert, key := pair(t, name)
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(dir, name, "tls.crt"), cert)
		write(t, filepath.Join(dir, name, "tls.key"), key)
	}
	swap := func(to string) {
		t.Helper()
		link := filepath.Join(dir, "new")
		if err := os.Symlink(to, link); err != nil {
			t.Skip(err) // as on Windows
		}
		if err := os.Rename(link, filepath.Join(dir, "data")); err != nil {
			t.Fatal(err)
		}
	}
	swap("one")
	files := ServerFiles{Cert: filepath.Join(dir, "data", "tls.crt"), Key: filepath.Join(dir, "data", "tls.key")}
	s, err := Open(files, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	s.now = func() time.Time { return now }
	sees := func(want string) *tls.Conn {
		t.Helper()
		now = now.Add(2 * reloadInterval)
		got, conn := shown(t, s)
		if got != want {
			t.Errorf("the certificate is that of %s, want %s", got, want)
		}
		return conn
	}
	old := sees("one")
	swap("two") // as Kubernetes does
	sees("two")
	cert, key := pair(t, "four")
	write(t, files.Cert, cert)
	sees("two")
	sees("two")
	if n := strings.Count(log.String(), "changed files are invalid"); n != 1 {
		t.Errorf("the log says %d times that the pair does not fit, want once: %s", n, log.String())
	}
	write(t, files.Key, key)
	sees("four")
	if err := os.Remove(files.Cert); err != nil {
		t.Fatal(err)
	}
	sees("four")
	swap("three")
	sees("three")
	if _, err := old.Write([]byte("x")); err != nil {
		t.Errorf("a connection of before has ended: %v", err)
	} else if _, err := io.ReadFull(old, make([]byte, 1)); err != nil {
		t.Errorf("a connection of before has ended: %v", err)
	}
}

func TestInvalidFiles(t *testing.T) {
	dir := t.TempDir()
	name := func(n string) string { return filepath.Join(dir, n) }
	cert, key := pair(t, "one")
	_, other := pair(t, "two")
	write(t, name("cert"), cert)
	write(t, name("key"), key)
	write(t, name("other"), other)
	write(t, name("both"), append(append([]byte("\ufeff"), key...), bytes.ReplaceAll(cert, []byte("\n"), []byte("\r\n"))...))
	for _, f := range []ServerFiles{
		{Cert: name("cert")}, {Cert: name("cert"), Key: name("other")}, {Cert: name("none"), Key: name("key")}, {Cert: name("both"), ClientCA: name("key")},
	} {
		if _, err := Open(f, nil); err == nil {
			t.Errorf("%+v is taken", f)
		}
	}
	if _, err := Open(ServerFiles{Cert: name("both"), ClientCA: name("cert")}, nil); err != nil {
		t.Error(err)
	}
}
