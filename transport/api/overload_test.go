package api_test

import (
	"slices"
	"testing"
	"time"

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
