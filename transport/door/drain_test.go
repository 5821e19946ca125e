package door_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/drossel-dev/drossel/transport/door"
)

// startDrainable starts a server whose responses take as long as their query says.
func startDrainable(t *testing.T) (*door.Drainer, *bufconn.Listener) {
	l := bufconn.Listen(4096)
	s := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		d, _ := time.ParseDuration(r.URL.RawQuery)
		time.Sleep(d)
	})}
	d := door.NewDrainer(s, l)
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
	return d, l
}

// roundTrip sends one request, and reports whether the response closes the connection.
func roundTrip(t *testing.T, c net.Conn, takes time.Duration) bool {
	t.Helper()
	fmt.Fprintf(c, "POST /?%v HTTP/1.1\r\nHost: test\r\n\r\n", takes)
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatalf("the request was lost: %v", err)
	}
	return resp.Close
}

func keptAlive(t *testing.T, l *bufconn.Listener) net.Conn {
	t.Helper()
	c, err := l.Dial()
	if err != nil || roundTrip(t, c, 0) {
		t.Fatalf("no keep-alive connection: %v", err)
	}
	return c
}

func TestDrainAnswersOnIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, l := startDrainable(t)
		pool := []net.Conn{keptAlive(t, l), keptAlive(t, l), keptAlive(t, l)}
		keptAlive(t, l) // never used again
		drained := make(chan error, 1)
		go func() { drained <- d.Drain(t.Context()) }()
		for _, c := range pool {
			time.Sleep(400 * time.Millisecond)
			if !roundTrip(t, c, 0) {
				t.Error("the response does not close the connection")
			}
		}
		if _, err := l.Dial(); err == nil {
			t.Error("a new connection was accepted")
		}
		last := time.Now()
		if err := <-drained; err != nil || time.Since(last) > time.Second {
			t.Errorf("Drain = %v, %v after the last request", err, time.Since(last))
		}
	})
}

func TestDrainWaitsForRequests(t *testing.T) {
	for timeout, want := range map[time.Duration]error{time.Minute: nil, time.Second: context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			d, l := startDrainable(t)
			c := keptAlive(t, l)
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			drained := make(chan error, 1)
			go func() { drained <- d.Drain(ctx) }()
			roundTrip(t, c, 10*time.Second)
			if err := <-drained; !errors.Is(err, want) {
				t.Errorf("with %v: Drain = %v, want %v", timeout, err, want)
			}
		})
	}
}
