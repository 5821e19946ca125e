package remote

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// A PolicyFile is the source of a set of policies.
type PolicyFile struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// PolicyFile returns the source of the policies in effect at the node.
func (c Client) PolicyFile(ctx context.Context) (f PolicyFile, err error) {
	err = c.Ask(ctx, http.MethodGet, "/v1/policies", nil, &f)
	return f, err
}

// Policies returns the policies in effect at the node, or nil if it does not serve their text.
func (c Client) Policies(ctx context.Context) (*policy.Set, error) {
	p, err := c.PolicyFile(ctx)
	if errors.Is(err, ErrUnsupported) { // a program can serve overrides without the policies
		return nil, nil
	}
	if err != nil || p.Text == "" {
		return nil, err
	}
	set, err := policy.Parse(p.Name, []byte(p.Text))
	if err != nil {
		return nil, cli.Unknown(fmt.Errorf("cannot read the node's policies: use the same version as the node: %w", err))
	}
	return set, nil
}
