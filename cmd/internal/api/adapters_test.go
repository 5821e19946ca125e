package api

import (
	"errors"
	"fmt"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

func TestRefusedEditKeepsItsReason(t *testing.T) {
	err := policyError(fmt.Errorf("%w: %w", policy.ErrInvalidPolicy, policy.ErrLoss))
	if !errors.Is(err, web.ErrConflict) || errors.Is(err, policy.ErrInvalidPolicy) || door.Reason(err) != "state_loss" {
		t.Errorf("got %v with the reason %q, want a conflict with state_loss", err, door.Reason(err))
	}
}
