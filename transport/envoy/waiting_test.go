package envoy

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestWaitsLessThanEnvoy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for timeout, want := range map[time.Duration]time.Duration{0: 0, 20 * time.Millisecond: 0, time.Second: 880 * time.Millisecond, time.Hour: policy.AnyWait} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			if timeout == 0 {
				ctx = t.Context()
			}
			detached, cancel := context.WithTimeout(Detach(ctx), time.Minute)
			defer cancel()
			for _, ctx := range []context.Context{ctx, detached} {
				asked := make(asking, 1)
				New(asked, Options{}).ShouldRateLimit(ctx, call("ann"))
				if got := (<-asked)[0].MaxWait; got != want {
					t.Errorf("with a timeout of %v it may wait for %v, want %v", timeout, got, want)
				}
			}
		}
	})
}
