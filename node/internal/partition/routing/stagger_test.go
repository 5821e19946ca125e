package routing

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/ring"
)

func TestStaggerDelay(t *testing.T) {
	for _, c := range []struct {
		name                           string
		active, leaving, ahead, behind int
		timeout, want                  time.Duration
	}{
		{name: "the only new node", active: 99},
		{name: "first of a rollout", active: 75, behind: 49},
		{name: "last of a rollout", active: 75, ahead: 49, want: 5880 * time.Millisecond},
		{name: "start from zero", ahead: 99},
		{name: "all old nodes are leaving", leaving: 50, ahead: 49},
		{name: "tenfold scale-up", active: 10, ahead: 89, want: 1500 * time.Millisecond},
		{name: "longest", active: 500, ahead: 499, want: 7485 * time.Millisecond},
		{name: "short deadline", active: 75, ahead: 49, timeout: 3 * time.Second, want: 1500 * time.Millisecond},
		{name: "long deadline", active: 75, ahead: 49, timeout: time.Minute, want: 5880 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			const boot = 100
			var fleet []ring.Member
			add := func(n int, state ring.State, boot uint64) {
				for range n {
					fleet = append(fleet, ring.Member{State: state, Boot: boot})
				}
			}
			add(c.active, ring.Active, 1)
			add(c.leaving, ring.Leaving, 1)
			add(c.ahead, ring.Joining, boot-1)
			add(1, ring.Joining, boot)
			add(c.behind, ring.Joining, boot+1)
			ctx := t.Context()
			if c.timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, c.timeout)
				defer cancel()
			}
			if got := staggerDelay(ctx, fleet, boot); got != c.want {
				t.Errorf("%s: %v, want %v", c.name, got, c.want)
			}
		})
	}
}
