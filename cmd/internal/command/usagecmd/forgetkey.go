package usagecmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/english"
	"github.com/drossel-dev/drossel/node"
)

// ForgetKey returns the command "drossel forget-key".
func ForgetKey() *cobra.Command {
	var addr, attribute string
	var dry, keep bool
	cmd := &cobra.Command{
		Use:   "forget-key [POLICY KEY...]",
		Short: "Erase a customer's data",
		Long: `Removes a customer's overrides, their counters and their key in the audit log from all
nodes and from Redis. With --attr, it does so in every policy whose key has that
attribute, revokes the customer's API keys, and removes their record. It also erases
their usage history, and their prepaid credits together with the counters.

The customer's limits reset at once. With --keep-counts, the counters stay until the
limits have refilled, under a hash of the key that only a node can compute.

The command reports what it removed, what was unreachable, and what may remain
elsewhere.

Exit codes: 0 all removed, 1 invalid key, 2 something was unreachable, so try again.`,
		Example: `  drossel forget-key --attr user=ann --dry-run
  drossel forget-key api ann`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			args = remote.Client{Addr: addr}.KeyArgs(cmd.Context(), args)
			in := api.ForgetKeyRequest{DryRun: dry, KeepCounts: keep}
			name, value, ok := strings.Cut(attribute, "=")
			switch {
			case attribute != "" && (!ok || name == "" || value == "" || len(args) > 0):
				return errors.New("want --attr NAME=VALUE, and no policy")
			case attribute != "":
				in.Attribute, in.Value = name, value
			case len(args) < 2:
				return errors.New("want a policy and the parts of a key, or --attr NAME=VALUE")
			default:
				in.Policy, in.Parts = args[0], args[1:]
			}
			var f node.ForgottenKeys
			client := remote.Client{Addr: addr}
			if err := client.AskWithin(
				cmd.Context(), remote.SlowTimeout, http.MethodPost, "/v1/keys/forget", in, &f,
			); err != nil {
				return err
			}
			if output.WantsJSON(cmd) {
				if err := json.NewEncoder(cmd.OutOrStdout()).Encode(f); err != nil {
					return err
				}
			} else {
				printForgotten(cmd.OutOrStdout(), &f, dry)
			}
			return eraseError(&f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&attribute, "attr", "", "erase all keys with this attribute in all policies, as `NAME=VALUE`")
	flags.BoolVar(&dry, "dry-run", false, "only print what would be removed")
	flags.BoolVar(&keep, "keep-counts", false,
		"keep the counters until the limits have refilled, so that the customer's limits do not reset")
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

func printForgotten(out io.Writer, f *node.ForgottenKeys, dry bool) {
	done := "removed"
	if dry {
		done = "would be removed"
	}
	limits := 0
	for _, k := range f.Keys {
		if k.Error != "" {
			continue
		}
		key := output.Dash(strings.Join(k.Parts, " "))
		if k.Limits {
			limits++
			output.PrintWrapped(out, "%s: the override for the key %s of policy %s\n", done, key, k.Policy)
		}
		if k.Credits {
			output.PrintWrapped(out, "%s: the prepaid credits of the key %s of policy %s\n", done, key, k.Policy)
		}
		if k.Counted {
			output.PrintWrapped(out, "%s: the counters for the key %s of policy %s\n", done, key, k.Policy)
		}
	}
	if limits == 0 {
		output.PrintWrapped(out, "no overrides found\n")
	}
	if f.Customer {
		output.PrintWrapped(out, "%s: the customer record\n", done)
	}
	if f.History {
		output.PrintWrapped(out, "%s: the usage history\n", done)
	}
	if f.APIKeys > 0 {
		output.PrintWrapped(out, "%s: %s\n", done, english.Count(f.APIKeys, "API key", "API keys"))
	}
	output.PrintWrapped(out, "%s: the key in %s\n", done, english.Count(f.Records, "audit record", "audit records"))
	for _, what := range f.Stays {
		output.PrintWrapped(out, "remains: %s\n", what)
	}
}

// eraseError returns an error that lists the data that was unreachable, or nil.
func eraseError(f *node.ForgottenKeys) error {
	var lines []string
	for _, k := range f.Keys {
		if k.Error != "" {
			lines = append(lines, fmt.Sprintf("a key of policy %s: %s", k.Policy, k.Error))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(f.Missing)) {
		lines = append(lines, fmt.Sprintf("audit records at %s: %s", id, f.Missing[id]))
	}
	if lines == nil {
		return nil
	}
	return cli.Unknown(errors.New("some data was unreachable, so try again later: " +
		output.Printable(strings.Join(lines, "; "))))
}
