package inspect

import (
	"errors"
	"testing"

	"github.com/drossel-dev/drossel/node/overview"
)

func TestMarkFailed(t *testing.T) {
	timeout := errors.New("timeout")
	for _, c := range []struct {
		err     error
		dynamic bool
		want    overview.Node
	}{
		{timeout, true, overview.Node{State: "active", Error: "timeout"}},
		{timeout, false, overview.Node{State: overview.Silent, Error: "timeout"}},
	} {
		n := overview.Node{State: "active"}
		if markFailed(&n, c.err, c.dynamic); n != c.want {
			t.Errorf("%v, dynamic %v: got %+v, want %+v", c.err, c.dynamic, n, c.want)
		}
	}
}
