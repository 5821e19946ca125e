package api_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/headers"
)

func TestFullQueueDoesNotFailOpen(t *testing.T) {
	const checks = 5000 // more than the batches in flight hold
	s := newStation(t, "127.0.0.1:0", "n1")
	release := make(chan struct{})
	s.decides(func(policy.Request) (policy.Decision, error) {
		<-release
		return policy.Decision{DecidedBy: policy.Owner}, nil
	})
	c := dialed(t, api.ClientConfig{Endpoints: []string{s.addr}, Deadline: time.Hour, MaxWaiting: 3})
	ready(t, c, 1)
	results := make(chan []policy.Result, 1)
	go func() {
		results <- c.CheckBatch(t.Context(), slices.Repeat([]policy.Request{{Policy: "p", Key: "k"}}, checks))
	}()
	eventually(t, "all checks to arrive", func() bool { return c.Stats().Checks == checks })
	close(release)
	overloaded := 0
	for _, r := range <-results {
		if r.Err != nil || r.Decision.Allowed || r.Decision.Degraded {
			t.Fatalf("got %+v, want a denial", r)
		}
		if r.Decision.Refusal == policy.ClientOverloaded && headers.Deny(r.Decision).Status == 503 {
			overloaded++
		}
	}
	if overloaded == 0 {
		t.Error("no check was denied as overloaded, with status 503")
	}
}

// failsOnce are credentials that fail the first batch before it is sent, as a stopping node does.
type failsOnce struct{ failed atomic.Bool }

func (*failsOnce) RequireTransportSecurity() bool { return false }

func (f *failsOnce) GetRequestMetadata(_ context.Context, uri ...string) (map[string]string, error) {
	if strings.HasSuffix(uri[0], "RateLimiter") && !f.failed.Swap(true) {
		return nil, status.Error(codes.Unavailable, "not sent")
	}
	return nil, nil
}

func TestUnsentBatchGoesToAnotherNode(t *testing.T) {
	endpoints := []string{newStation(t, "127.0.0.1:0", "a").addr, newStation(t, "127.0.0.1:0", "b").addr}
	token := new(failsOnce)
	c := dialed(t, api.ClientConfig{Endpoints: endpoints, Deadline: time.Minute, Token: token})
	d, err := c.Check(t.Context(), policy.Request{Policy: "p", Key: "k"})
	if err != nil || d.Degraded || !token.failed.Load() {
		t.Errorf("%+v, %v; the first batch failed: %v", d, err, token.failed.Load())
	}
}
