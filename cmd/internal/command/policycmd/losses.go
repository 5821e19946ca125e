package policycmd

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node/review"
)

const refuseLossField = "refuse_loss"

// lossCheck returns the value of refuseLossField. A script may rename first and rewrite its settings
// afterwards, so only a person is stopped for those.
func lossCheck(cmd *cobra.Command) string {
	if in, ok := cmd.InOrStdin().(*os.File); ok && term.IsTerminal(int(in.Fd())) && term.IsTerminal(int(os.Stderr.Fd())) {
		return "settings"
	}
	return "usage"
}

// applyPolicies sends a request to apply file. For a node that is too old to report losses, it compares
// the files itself.
func applyPolicies(cmd *cobra.Command, addr string, file namedText, in map[string]any) error {
	const path = "/v1/policies/apply"
	err := changePolicies(cmd, addr, path, in)
	if older, ok := errors.AsType[*remote.OlderNodeError](err); ok && older.Field == refuseLossField {
		if current, err := fetchPolicies(cmd.Context(), addr, 0); err == nil { // otherwise applying reports it
			losses, _ := lossesOf(namedText{current.Name, current.Text}, file)
			printLosses(cmd, losses)
		}
		delete(in, refuseLossField)
		return changePolicies(cmd, addr, path, in)
	}
	if err != nil && strings.Contains(err.Error(), policy.ErrLoss.Error()) {
		return fmt.Errorf("%w\nCorrect the file, or add --accept-loss. To undo the last change, run drossel policy rollback",
			err)
	}
	return err
}

// lossesOf returns what replacing one text with another would detach. The error reports an invalid text.
func lossesOf(from, to namedText) (losses []string, err error) {
	after, err := policy.Parse(to.name, []byte(to.text))
	if err != nil || from.text == "" {
		return nil, err
	}
	before, err := policy.Parse(from.name, []byte(from.text))
	if err != nil {
		return nil, err
	}
	for _, l := range review.Changes(to.name, before, after) {
		losses = append(losses, l.String())
	}
	return losses, nil
}

func printLosses(cmd *cobra.Command, losses []string) {
	for _, line := range losses {
		fmt.Fprintln(cmd.ErrOrStderr(), "drossel: warning:", output.Printable(line))
	}
}
