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

// ofOlderNode returns the error of a node that is of a version before a field of its API that this program sends, and others as they are.
func ofOlderNode(err error) error {
	for field, text := range map[string]string{
		"keep_others": "it cannot change one limit of a key and keep the others: upgrade it, or replace all with --only",
		"expires_at":  "it does not support an expiry: upgrade all nodes, and run drossel upgrade finalize",
		"dry_run":     "it does not support --dry-run: upgrade it",
		"force":       "it does not support or need --force: omit it",
	} {
		if strings.Contains(err.Error(), "unknown field "+strconv.Quote(field)) {
			return &olderNodeError{field, text}
		}
	}
	return err
}

// ofNodeWithout returns the error of a node that does not know one of the words of a file, which this program has read, and others as they are.
func ofNodeWithout(words []policy.Word, file string, err error) error {
	if err == nil {
		return nil
	}
	for _, w := range words {
		if strings.Contains(err.Error(), fmt.Sprintf("%s:%d:", file, w.Line)) {
			return fmt.Errorf("%w\nthe node runs an older version that does not support %s: upgrade it, or use another node", err, w.Text)
		}
	}
	return err
}

// olderNodeError says that a node does not know a field of the API.
type olderNodeError struct{ field, text string }

func (e *olderNodeError) Error() string { return "the node runs an older version: " + e.text }

// Unwrap has the command exit as if the node had not answered.
func (e *olderNodeError) Unwrap() error { return cli.Unknown(errors.New(e.text)) }

// withoutKeeping returns limits that keep others as an earlier version reads them, if err is that it does not know such: of a policy that has no
// others. Else it returns err.
func (c client) withoutKeeping(ctx context.Context, name string, limits json.RawMessage, err error) (json.RawMessage, error) {
	if e, ok := errors.AsType[*olderNodeError](err); !ok || e.field != "keep_others" {
		return nil, err
	}
	p, wrong := shown(ctx, c.addr, 0)
	if wrong != nil {
		return nil, wrong
	}
	set, wrong := policy.Parse(p.Name, []byte(p.Text))
	if wrong != nil {
		return nil, cli.Unknown(fmt.Errorf("the policies of the node: %w", wrong))
	}
	of, wrong := set.Policy(name)
	if wrong != nil {
		return nil, wrong
	}
	settled, wrong := of.Settle("", string(limits))
	switch {
	case wrong != nil:
		return nil, wrong
	case policy.KeepsOthers(settled.Text):
		return nil, err
	}
	return json.RawMessage(settled.Text), nil
}
