package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/web"
)

// policyAPI adapts a node to the policy routes of the HTTP API.
type policyAPI struct{ node *node.Node }

// PolicyResponse is the response to GET /v1/policies.
type PolicyResponse struct {
	node.PolicyStatus
	Node string `json:"node"`
	// Of is the policy revision that Text belongs to, or nil if the policies were not applied as one.
	Of   *node.Edition `json:"of,omitempty"`
	Text string        `json:"text"`
}

func (a policyAPI) Show(number uint64) (any, error) {
	out := PolicyResponse{PolicyStatus: a.node.PolicyStatus(), Node: a.node.Name(), Text: a.node.Policies().Text()}
	if number == 0 && out.Edition == 0 {
		return out, nil
	}
	e, err := a.node.Edition(number)
	if err != nil {
		return nil, policyError(err)
	}
	out.Text, e.Text, out.Of = e.Text, "", &e
	return out, nil
}

func (a policyAPI) History() any {
	return struct {
		Node     string         `json:"node"`
		Editions []node.Edition `json:"editions"`
	}{a.node.Name(), a.node.Editions()}
}

func (a policyAPI) Apply(ctx context.Context, name, text string) (any, error) {
	applied, err := a.node.Apply(ctx, name, text)
	return applied, policyError(err)
}

func (a policyAPI) ApplyForced(ctx context.Context, name, text string) (any, error) {
	applied, err := a.node.ApplyForced(ctx, name, text)
	return applied, policyError(err)
}

func (a policyAPI) Rollback(ctx context.Context, number uint64) (any, error) {
	applied, err := a.node.Rollback(ctx, number)
	return applied, policyError(err)
}

func (a policyAPI) RollbackForced(ctx context.Context, number uint64) (any, error) {
	applied, err := a.node.RollbackForced(ctx, number)
	return applied, policyError(err)
}

func (a policyAPI) Withdraw(ctx context.Context) (any, error) { return a.node.Withdraw(ctx) }

func (a policyAPI) Explain(ctx context.Context, req *policy.Request) (any, error) {
	return a.node.Explain(ctx, req)
}

// policyError maps a missing revision to web.ErrNotFound, and refused losses and policy fields that
// some members do not support to web.ErrConflict.
func policyError(err error) error {
	if errors.Is(err, node.ErrNoEdition) {
		return fmt.Errorf("%w: %w", web.ErrNotFound, err)
	}
	if errors.Is(err, policy.ErrLoss) {
		return policy.ErrorFromText(errors.Join(web.ErrConflict, policy.ErrLoss), err.Error())
	}
	if _, ok := errors.AsType[*node.UnknownWordsError](err); ok {
		return policy.ErrorFromText(web.ErrConflict, err.Error())
	}
	return err
}

// tokenAPI adapts a node to the access token routes of the HTTP API.
type tokenAPI struct {
	node          *node.Node
	hasAdminToken bool // the node has a token of its own, so administrators cannot be locked out
}

// TokenResponse is the response to POST /v1/tokens. No other response contains the token's text.
type TokenResponse struct {
	Token string `json:"token"`
	node.TokenChange
}

func (a tokenAPI) List() any { return a.node.Tokens().List() }

func (a tokenAPI) New(ctx context.Context, t access.Token) (any, error) {
	text, c, err := a.node.NewToken(ctx, t, a.hasAdminToken)
	return TokenResponse{text, c}, tokenError(err)
}

func (a tokenAPI) Revoke(ctx context.Context, name string, force bool) (any, error) {
	c, err := a.node.RevokeToken(ctx, name, force || a.hasAdminToken)
	return c, tokenError(err)
}

// tokenError maps the errors that the caller has caused to those of package web.
func tokenError(err error) error {
	switch {
	case errors.Is(err, node.ErrNoToken):
		return policy.ErrorFromText(web.ErrNotFound, err.Error())
	case errors.Is(err, node.ErrTokenInUse):
		return policy.ErrorFromText(web.ErrConflict, err.Error())
	}
	return err
}

// breakerAPI adapts a node to the circuit breaker routes of the HTTP API.
type breakerAPI struct{ node *node.Node }

func (a breakerAPI) Status(ctx context.Context, policyName string) (any, error) {
	return a.node.Breakers(ctx, policyName)
}

func (a breakerAPI) Set(ctx context.Context, policyName string, open bool, reason string) (any, error) {
	if open {
		return a.node.OpenBreaker(ctx, policyName, reason)
	}
	return a.node.CloseBreaker(ctx, policyName, reason)
}

func (a breakerAPI) SetUntil(
	ctx context.Context, policyName string, open bool, until time.Time, reason string,
) (any, error) {
	return a.node.SetBreakerUntil(ctx, policyName, open, until, reason)
}

// upgradeAPI adapts a node to the upgrade routes of the HTTP API.
type upgradeAPI struct{ node *node.Node }

func (a upgradeAPI) Status(ctx context.Context) (any, error) { return a.node.UpgradeStatus(ctx) }

func (a upgradeAPI) Finalize(ctx context.Context) (any, error) {
	s, err := a.node.FinalizeUpgrade(ctx)
	if errors.Is(err, node.ErrCannotFinalize) {
		err = policy.ErrorFromText(web.ErrConflict, err.Error())
	}
	return s, err
}
