package web

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// queue refuses each request when it has waited for as long as it may.
type queue struct {
	door.Reservations
	left chan struct{}
}

func (q queue) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	select {
	case <-time.After(req.MaxWait):
		return policy.Decision{Refusal: policy.WaitTooLong, Waited: req.MaxWait, RetryAfter: req.MaxWait}, nil
	case <-ctx.Done():
		close(q.left)
		return policy.Decision{}, ctx.Err()
	}
}

func (q queue) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	d, err := q.Check(ctx, reqs[0])
	return []policy.Result{{Decision: d, Err: err}}
}

func (q queue) Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	d, err := q.Check(ctx, r.Request)
	return policy.Reservation{Decision: d}, err
}

// A pipeListener connects by net.Pipe. A deadline of bufconn can still fire after it was cleared, which
// cancels the next HTTP/1 request.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l pipeListener) DialContext(context.Context) (net.Conn, error) {
	client, server := net.Pipe()
	l.conns <- server
	return client, nil
}

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l pipeListener) Close() error { close(l.closed); return nil }
func (pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// TestWaiting shows that a wait outlasts the timeouts of the server, and ends when its caller hangs up.
func TestWaiting(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			q := queue{left: make(chan struct{})}
			s := Server(Handler(q, Config{Reservations: q, Auth: new(AuthConfig)}), nil)
			s.Protocols = new(http.Protocols)
			s.Protocols.SetHTTP1(!http2)
			s.Protocols.SetUnencryptedHTTP2(http2)
			var l interface {
				net.Listener
				DialContext(context.Context) (net.Conn, error)
			} = pipeListener{make(chan net.Conn), make(chan struct{})}
			if http2 { // both ends write first
				l = bufconn.Listen(1 << 16)
			}
			go s.Serve(l)
			defer s.Close()
			client := http.Client{Transport: &http.Transport{
				Protocols: s.Protocols, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return l.DialContext(ctx) },
			}}
			for _, c := range []struct {
				path, body, want string
				waits            time.Duration
			}{
				{"check", `{}`, `"refusal":"wait_too_long"`, 0},
				{"check", `{"max_wait": "1m"}`, `"waited":"60s"`, time.Minute},
				{"check", `{"max_wait": "2562047h"}`, `"waited":"600s"`, policy.AnyWait},
				{"check", `{"max_wait": "-1s"}`, "max_wait: -1s is negative", 0},
				{"wait", `{}`, `"waited":"600s"`, policy.AnyWait},
				{"wait", `{"max_wait": "0s"}`, "wait_too_long", 0},
				{"check_batch", `{"checks": [{"max_wait": "1m"}]}`, `"waited":"60s"`, time.Minute},
				{"reserve", `{"max_wait": "1m"}`, `"waited":"60s"`, time.Minute},
				{"auth", "", "the wait would be too long", policy.AnyWait},
				{"auth?wait=0", "", "the wait would be too long", 0},
			} {
				began := time.Now()
				res, err := client.Post("http://node.invalid/v1/"+c.path, "", strings.NewReader(c.body))
				if err != nil {
					t.Fatalf("%+v: %v", c, err)
				}
				got, _ := io.ReadAll(res.Body)
				res.Body.Close()
				if !strings.Contains(string(got), c.want) || time.Since(began) != c.waits {
					t.Errorf("%+v: %s after %v", c, got, time.Since(began))
				}
			}
			client.Timeout = time.Minute
			if _, err := client.Post("http://node.invalid/v1/wait", "", strings.NewReader("{}")); err == nil {
				t.Error("it has not waited")
			}
			<-q.left
		})
	}
}
