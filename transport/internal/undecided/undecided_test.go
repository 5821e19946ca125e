package undecided

import (
	"errors"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestErr(t *testing.T) {
	for name, c := range map[string]struct {
		d    policy.Decision
		want error
	}{
		"a client fails open":   {policy.Decision{Allowed: true, Degraded: true, DecidedBy: policy.Timeout}, policy.ErrUnavailable},
		"a client fails closed": {policy.Decision{Degraded: true, DecidedBy: policy.Timeout}, nil},
		"on_unreachable allows": {policy.Decision{Allowed: true, Degraded: true, DecidedBy: policy.Timeout, Node: "n1"}, nil},
		"a client's lease":      {policy.Decision{Allowed: true, DecidedBy: policy.Lease}, nil},
	} {
		if err := Err(&c.d, nil); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
