package server

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/authority"
)

func sinkOfFlags(t *testing.T, stdout io.Writer, args ...string) (meter.Sink, error) {
	var f meteringFlags
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	f.addTo(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	cfg, err := f.config(t.TempDir(), stdout, slog.New(slog.DiscardHandler))
	if err == nil {
		t.Cleanup(func() { closeSink(cfg.Sink) })
	}
	return cfg.Sink, err
}

// A smallDisk accepts a limited number of bytes.
type smallDisk struct {
	text []byte
	size int
}

func (d *smallDisk) Write(b []byte) (int, error) {
	n := min(len(b), d.size-len(d.text))
	d.text = append(d.text, b[:n]...)
	if n < len(b) {
		return n, io.ErrShortWrite
	}
	return n, nil
}

// TestSinksResume breaks each kind of sink, and repairs the cause without a restart.
func TestSinksResume(t *testing.T) {
	dir := t.TempDir()
	put := func(name string, parts ...[]byte) string {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, slices.Concat(parts...), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	events := []meter.Event{{ID: "1", Subject: "acme", Data: meter.Data{Value: "1"}, JSON: []byte(`{"id":"1"}`)}}
	resumes := func(stdout io.Writer, repair func(), args ...string) {
		t.Helper()
		sink, err := sinkOfFlags(t, stdout, args...)
		if err != nil {
			t.Fatal(err)
		}
		_, err = sink.Send(t.Context(), events)
		if p, ok := errors.AsType[*meter.PartialError](err); err == nil || (ok && p.Sink != sink) {
			t.Errorf("%q before the repair: got %#v, want an error of this sink", args, err)
		}
		repair()
		if refused, err := sink.Send(t.Context(), events); err != nil || len(refused) > 0 {
			t.Errorf("%q after the repair: %v, refused %v", args, err, refused)
		}
	}

	obstacle := put("events")
	resumes(nil, func() { os.Remove(obstacle) }, "--usage-sink", "file:"+obstacle)

	disk := &smallDisk{size: 4}
	resumes(disk, func() { disk.size = 100 }, "--usage-sink", "stdout")
	if !slices.Contains(strings.Split(string(disk.text), "\n"), `{"id":"1"}`) {
		t.Errorf("no line of %q is the event", disk.text)
	}

	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer new" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer receiver.Close()
	for _, format := range []string{"cloudevents", "lago", "stripe"} {
		resumes(nil, func() { put("token", []byte("new\n")) },
			"--usage-sink", receiver.URL, "--usage-format", format, "--usage-token-file", put("token", []byte("old")))
	}

	ca := authority.New(t, "brokers")
	oldCert, oldKey := ca.Issue(t, time.Now().Add(-time.Hour))
	cert, key := ca.Issue(t, time.Now().Add(time.Hour))
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	brokers, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "usage"), kfake.TLS(&tls.Config{
		Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAnyClientCert,
		VerifyConnection: func(s tls.ConnectionState) error {
			if !bytes.Equal(s.PeerCertificates[0].Raw, pair.Leaf.Raw) {
				return errors.New("not the current certificate")
			}
			return nil
		},
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(brokers.Close)
	args := []string{"--usage-sink", "kafkas://" + brokers.ListenAddrs()[0] + "/usage", "--usage-ca", put("ca", ca.PEM)}
	resumes(nil, func() { put("both", []byte("\ufeff"), cert, key) }, append(args, "--usage-cert", put("both", oldCert, oldKey))...)
	resumes(nil, func() {
		put("cert", cert)
		put("key", key)
	}, append(args, "--usage-cert", put("cert", oldCert), "--usage-key", put("key", oldKey))...)
	if stored := brokers.PartitionInfo("usage", 0).HighWatermark; stored != 2 {
		t.Errorf("the topic has %d records, want 2", stored)
	}

	for want, wrong := range map[string][]string{
		"needs --usage-cert":     {"--usage-key", put("key", key)},
		"--usage-key: tls":       {"--usage-cert", put("cert", cert)},
		"is for Kafka with TLS":  {"--usage-cert", put("cert", cert), "--usage-sink", receiver.URL},
		"OAuth is not supported": {"--usage-sink", args[1] + "?sasl=OAUTHBEARER"},
	} {
		if _, err := sinkOfFlags(t, nil, append(args, wrong...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", wrong, err, want)
		}
	}
}
