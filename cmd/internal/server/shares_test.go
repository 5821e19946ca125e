package server

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/callers"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
	"github.com/drossel-dev/drossel/transport/door"
)

// TestConnectionSharesByToken checks that callers behind one address get a share of connections per
// access token, and that checks beyond it fail over both HTTP and gRPC.
func TestConnectionSharesByToken(t *testing.T) {
	_, n, ls := startNode(t, "--max-connections=12")
	token := func(name string, role access.Role) string {
		text, _, err := n.NewToken(t.Context(), access.Token{Name: name, Role: role}, false)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	overHTTP := func(token string) int { // uses a new connection, which stays open
		transport := new(http.Transport)
		t.Cleanup(transport.CloseIdleConnections)
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+ls.httpAddr+"/v1/check",
			strings.NewReader(`{"policy":"p","key":"k","limit":{"rate":"1000/s"}}`))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", "Bearer "+token)
		resp, err := transport.RoundTrip(r)
		if err != nil {
			return 0
		}
		defer resp.Body.Close()
		io.Copy(io.Discard, resp.Body)
		return resp.StatusCode
	}
	overGRPC := func(token string) codes.Code {
		conn, err := grpc.NewClient(ls.grpcAddr, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token)
		req := &drosselv1.CheckRequest{Policy: "p", Key: []byte("k"), Limit: &drosselv1.Limit{Rate: "1000/s"}}
		_, err = drosselv1.NewRateLimiterClient(conn).Check(ctx, req)
		return status.Code(err)
	}
	token("ops", access.Admin) // the first token must be an admin token
	one, two := token("one", access.Check), token("two", access.Check)
	for i := range 6 {
		if got := overHTTP(one); got != http.StatusOK {
			t.Fatalf("connection %d of 12: %d", i+1, got)
		}
	}
	if got := overHTTP(one); got != http.StatusServiceUnavailable {
		t.Errorf("connection 7 with one token: %d, want 503", got)
	}
	if got := overGRPC(two); got != codes.OK {
		t.Errorf("another token from the same address: %v", got)
	}
	if got := overGRPC(one); got != codes.Unavailable {
		t.Errorf("the first token over gRPC: %v, want Unavailable", got)
	}
}

// denyingLimiter reports that each request has waited as long as it may. It calls during once,
// while a check is in flight.
type denyingLimiter struct {
	door.Limiter
	during func()
}

func (l *denyingLimiter) Check(_ context.Context, req policy.Request) (policy.Decision, error) {
	if do := l.during; do != nil {
		l.during = nil
		do()
	}
	return policy.Decision{Refusal: policy.QueueFull, Waited: req.MaxWait}, nil
}

// TestWaitingShares checks that a waiting call does not use its caller's share of checks, and that
// a call that may not wait is decided immediately.
func TestWaitingShares(t *testing.T) {
	s, lim := &shares{checks: callers.NewPool(1), waiting: newWaitingShares(2)}, new(denyingLimiter)
	ctx := context.WithValue(t.Context(), tokenKey{}, tokenCaller{Caller: new(callers.Caller)})
	ctx = context.WithValue(ctx, remoteAddrKey{}, new(net.TCPAddr))
	check := func(want time.Duration) {
		got, err := stubListener(s, lim, nil).Check(ctx, policy.Request{MaxWait: time.Second})
		if err != nil || got.Waited != want {
			t.Errorf("waited %v, want %v: %v", got.Waited, want, err)
		}
	}
	lim.during = func() { check(0) }
	check(time.Second)
	if left := s.waiting.checks.Taken() + s.waiting.connections.Taken(); left != 0 {
		t.Errorf("%d slots were not released", left)
	}
}
