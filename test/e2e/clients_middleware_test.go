package e2e

import (
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestMiddlewareCases shows that the responses which the cases expect are those of the Go middleware.
// The tests of the clients show that too, so this one is for a machine that lacks their tools.
func TestMiddlewareCases(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	c := newClientCluster(t, 1)
	c.runMiddlewareCases(t, c.goDriver(), "go")
}
