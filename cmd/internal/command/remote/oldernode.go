package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// explainUnknownField returns an *olderNodeError if err means that the node is too old for a field of
// the request. Other errors are returned unchanged.
func explainUnknownField(err error) error {
	for field, text := range map[string]string{
		"keep_others": "it cannot change one limit of a key and keep the others: upgrade it, or replace all with --only",
		"expires_at":  "it does not support an expiry: upgrade all nodes, and run drossel upgrade finalize",
		"dry_run":     "it does not support --dry-run: upgrade it",
		"refuse_loss": "it does not check edits for losses: upgrade it",
		"force":       "it does not support or need --force: omit it",
	} {
		if strings.Contains(err.Error(), "unknown field "+strconv.Quote(field)) {
			return &olderNodeError{field, text}
		}
	}
	return err
}

// explainNewerSyntax adds advice to err if the node has rejected a line of a policy file that uses one
// of the given newer fields. Other errors are returned unchanged.
func explainNewerSyntax(words []policy.Word, file string, err error) error {
	if err == nil {
		return nil
	}
	if strings.Contains(err.Error(), policy.ErrLoss.Error()) { // it names lines too, but the node has parsed them
		return err
	}
	for _, w := range words {
		if strings.Contains(err.Error(), fmt.Sprintf("%s:%d:", file, w.Line)) {
			return fmt.Errorf("%w\nthe node runs an older version that does not support %s: "+
				"upgrade it, or use another node",
				err, w.Text)
		}
	}
	return err
}

// An olderNodeError reports that a node does not support a field of the API.
type olderNodeError struct{ field, text string }

func (e *olderNodeError) Error() string { return "the node runs an older version: " + e.text }

// Unwrap gives the command the same exit code as if the node had not answered.
func (e *olderNodeError) Unwrap() error { return cli.Unknown(errors.New(e.text)) }

// withoutKeepOthers rewrites an override for a node that has rejected keep_others with err. That is
// possible only if the named policy has no other limits to keep. If it has some, or err is another
// error, withoutKeepOthers returns err.
func (c client) withoutKeepOthers(
	ctx context.Context, name string, limits json.RawMessage, err error,
) (json.RawMessage, error) {
	if e, ok := errors.AsType[*olderNodeError](err); !ok || e.field != "keep_others" {
		return nil, err
	}
	p, rewriteErr := fetchPolicies(ctx, c.addr, 0)
	if rewriteErr != nil {
		return nil, rewriteErr
	}
	set, rewriteErr := policy.Parse(p.Name, []byte(p.Text))
	if rewriteErr != nil {
		return nil, cli.Unknown(fmt.Errorf("cannot read the node's policies: %w", rewriteErr))
	}
	pol, rewriteErr := set.Policy(name)
	if rewriteErr != nil {
		return nil, rewriteErr
	}
	settled, rewriteErr := pol.Settle("", string(limits))
	switch {
	case rewriteErr != nil:
		return nil, rewriteErr
	case policy.KeepsOthers(settled.Text):
		return nil, err
	}
	return json.RawMessage(settled.Text), nil
}
