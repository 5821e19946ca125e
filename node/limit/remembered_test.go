package limit

import (
	"context"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

type fixedBackend struct {
	Backend
	decision Decision
}

func (b fixedBackend) Check(context.Context, Request) (Decision, error) { return b.decision, nil }

func TestRouteThatFailsClosedKeepsRememberedDenial(t *testing.T) {
	want := Decision{Degraded: true, DecidedBy: policy.Owner, RetryAfter: time.Hour}
	c := routeChecker{limiter: &Limiter{backend: fixedBackend{decision: want}}, failClosed: true}
	if got, err := c.Check(t.Context(), Request{}); got != want || err != nil {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}
