package checkcmd

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// refusing says that each request has waited for as long as it may.
type refusing struct {
	door.Limiter
	door.Reservations
}

func (r *refusing) Check(_ context.Context, req policy.Request) (policy.Decision, error) {
	return policy.Decision{Policy: req.Policy, Refusal: policy.QueueFull, Waited: req.MaxWait, RetryAfter: time.Second}, nil
}

func (r *refusing) Reserve(ctx context.Context, req policy.ReserveRequest) (policy.Reservation, error) {
	d, err := r.Check(ctx, req.Request)
	return policy.Reservation{Decision: d}, err
}

func (r *refusing) Settle(ctx context.Context, _ string, _ map[string]int64) (policy.Settlement, error) {
	if policy.HasFailure(ctx) {
		return policy.Settlement{Used: map[string]int64{"failures": 1}}, nil
	}
	return policy.Settlement{}, nil
}

func TestWaitFlags(t *testing.T) {
	server := httptest.NewServer(web.Handler(new(refusing), web.Config{Reservations: new(refusing)}))
	defer server.Close()
	for args, want := range map[string]string{
		"check api ann":             "denied: too many requests are waiting (policy api), retry after 1 s",
		"check --wait api ann":      "denied, after waiting 10 min",
		"check api ann --wait=2s":   "denied, after waiting 2 s",
		"check api ann --wait=-2s":  "--wait is -2s, want",
		"reserve api ann --wait=2s": "denied, after waiting 2 s",
		"settle r1 --failed":        "failures=1",
	} {
		if s := drossel.Run(t, "", append(strings.Fields(args), "--addr", server.Listener.Addr().String())...); !strings.Contains(s.Stdout+s.Stderr, want) {
			t.Errorf("%s: %+v, want %q", args, s, want)
		}
	}
}
