package remote

import (
	"errors"
	"strconv"
	"strings"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

// ExplainUnknownField returns an *OlderNodeError if err means that the node is too old for a field of
// the request. Other errors are returned unchanged.
func ExplainUnknownField(err error) error {
	for field, text := range map[string]string{
		"keep_others": "it cannot change one limit of a key and keep the others: upgrade it, or replace all with --only",
		"expires_at":  "it does not support an expiry: upgrade all nodes, and run drossel upgrade finalize",
		"dry_run":     "it does not support --dry-run: upgrade it",
		"refuse_loss": "it does not check edits for losses: upgrade it",
		"force":       "it does not support or need --force: omit it",
	} {
		if strings.Contains(err.Error(), "unknown field "+strconv.Quote(field)) {
			return &OlderNodeError{field, text}
		}
	}
	return err
}

// An OlderNodeError reports that a node does not support a field of the API.
type OlderNodeError struct {
	// Field is the JSON name of the field.
	Field string
	text  string
}

// Error implements error.
func (e *OlderNodeError) Error() string { return "the node runs an older version: " + e.text }

// Unwrap gives the command the same exit code as if the node had not answered.
func (e *OlderNodeError) Unwrap() error { return cli.Unknown(errors.New(e.text)) }
