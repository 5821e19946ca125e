//go:build unix

package limit_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
)

func newRunnable(t *testing.T, drainTimeout time.Duration) *limit.Limiter {
	t.Helper()
	limiter, err := limit.New(limit.Config{Rate: "3/h", DrainTimeout: drainTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if limiter.Node().Ready() == nil {
			t.Error("Run has not closed the limiter")
		}
	})
	return limiter
}

// runInBackground returns the address at which Run listens, and a channel for its result.
func runInBackground(limiter *limit.Limiter, server *http.Server) (string, <-chan error) {
	addr := make(chan string)
	server.Addr = "127.0.0.1:0"
	server.BaseContext = func(l net.Listener) context.Context {
		addr <- l.Addr().String()
		return context.Background()
	}
	result := make(chan error, 1)
	go func() { result <- limiter.Run(server) }()
	return <-addr, result
}

func TestRunFinishesRequestsAfterSIGTERM(t *testing.T) {
	machine.Sweep(t)
	certified := httptest.NewTLSServer(nil)
	defer certified.Close()
	for scheme, config := range map[string]*tls.Config{"http": nil, "https": certified.TLS.Clone()} {
		limiter := newRunnable(t, time.Minute)
		stopping := make(chan struct{})
		server := &http.Server{TLSConfig: config, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			syscall.Kill(os.Getpid(), syscall.SIGTERM)
			<-stopping
			if ok, err := limiter.Allow(r.Context(), "ann"); !ok || err != nil {
				t.Errorf("%s: during the shutdown, Allow = %v, %v", scheme, ok, err)
			}
		})}
		server.RegisterOnShutdown(func() { close(stopping) })
		addr, result := runInBackground(limiter, server)
		resp, err := certified.Client().Get(scheme + "://" + addr)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if err := <-result; err != nil {
			t.Errorf("%s: Run = %v", scheme, err)
		}
	}
}

func TestRunCancelsEndlessRequests(t *testing.T) {
	endless := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		syscall.Kill(os.Getpid(), syscall.SIGTERM)
		<-r.Context().Done()
	})
	addr, result := runInBackground(newRunnable(t, time.Millisecond), &http.Server{Handler: endless})
	if _, err := http.Get("http://" + addr); err == nil {
		t.Error("the request was answered")
	}
	if err := <-result; !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "RegisterOnShutdown") {
		t.Errorf("Run = %v, want a timeout, and advice about streams", err)
	}
}

// TestRunEndsStreams follows the guide to embedded clusters.
func TestRunEndsStreams(t *testing.T) {
	server := new(http.Server)
	stopping, stop := context.WithCancel(context.Background())
	server.RegisterOnShutdown(stop)
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		http.NewResponseController(w).Flush()
		select {
		case <-r.Context().Done():
		case <-stopping.Done():
		}
	})
	addr, result := runInBackground(newRunnable(t, time.Minute), server)
	resp, err := http.Get("http://" + addr)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	syscall.Kill(os.Getpid(), syscall.SIGTERM)
	if _, err := io.ReadAll(resp.Body); err != nil {
		t.Errorf("the stream ends with %v", err)
	}
	if err := <-result; err != nil {
		t.Errorf("Run = %v", err)
	}
}

func TestRunReportsInvalidServers(t *testing.T) {
	for want, server := range map[string]*http.Server{
		"missing port":   {Addr: "127.0.0.1"},
		"no certificate": {Addr: "127.0.0.1:0", TLSConfig: new(tls.Config)},
	} {
		if err := newRunnable(t, 0).Run(server); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Run = %v, want %q", err, want)
		}
	}
}
