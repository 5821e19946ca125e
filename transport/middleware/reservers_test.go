package middleware_test

import (
	"testing"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
)

// TestReservers: a node and its client can count what is in flight. A Checker that can't is told so at once.
func TestReservers(t *testing.T) {
	for _, lim := range []inflight.Checker{new(node.Node), new(api.Client)} {
		if _, err := inflight.NewGuard(lim, true); err != nil {
			t.Errorf("%T: %v", lim, err)
		}
	}
	if _, err := inflight.NewGuard(new(node.Handle), true); err == nil {
		t.Error("a handle makes no reservations")
	}
}
