package main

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

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/node"
)

func forgetKeyCommand() *cobra.Command {
	var addr, attribute string
	var dry, keep bool
	cmd := &cobra.Command{
		Use:   "forget-key POLICY PART...",
		Short: "Remove what is kept about a customer",
		Long: `Forget-key removes what all nodes and Redis keep about a customer: limits of his own,
his key in the record that drossel audit shows, and what was counted of him. With --attr
it does so in all policies that have this attribute in their keys, and revokes his API
keys.

The customer then has a full limit at once. With --keep-counts what was counted stays
until the limits are full again. It lies under a hash of the key, which only a node can
make.

The command says what it removed, what it could not reach, and what else there may be.

The exit code is 0 if all is removed, 1 if the key is invalid, 2 if something was not
reached: try again then.`,
		Example: "  drossel forget-key --attr user=ann --dry-run\n  drossel forget-key api ann",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			in := map[string]any{"dry_run": dry}
			if keep { // nodes of earlier versions do not know the word, and keep them anyway
				in["keep_counts"] = true
			}
			name, value, ok := strings.Cut(attribute, "=")
			switch {
			case attribute != "" && (!ok || name == "" || value == "" || len(args) > 0):
				return errors.New("want --attr NAME=VALUE, and no policy")
			case attribute != "":
				in["attribute"], in["value"] = name, value
			case len(args) < 2:
				return errors.New("want a policy and the parts of a key, or --attr NAME=VALUE")
			default:
				in["policy"], in["parts"] = args[0], args[1:]
			}
			var f node.ForgottenKeys
			if err := (client{addr}).ask(cmd.Context(), http.MethodPost, "/v1/keys/forget", in, &f); err != nil {
				return err
			}
			if wantsJSON(cmd) {
				if err := json.NewEncoder(cmd.OutOrStdout()).Encode(f); err != nil {
					return err
				}
			} else {
				printForgotten(cmd.OutOrStdout(), &f, dry)
			}
			return notForgotten(&f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&attribute, "attr", "", "`NAME=VALUE` of an attribute, such as user=ann: all keys with it, in all policies")
	flags.BoolVar(&dry, "dry-run", false, "only say what would be removed")
	flags.BoolVar(&keep, "keep-counts", false, "leave what was counted until the limits are full again, so that the customer has no full limit at once")
	addChangeFlags(cmd, &addr)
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
		key := dash(strings.Join(k.Parts, " "))
		if k.Limits {
			limits++
			say(out, "%s: limits of the key %s of policy %s\n", done, key, k.Policy)
		}
		if k.Counted {
			say(out, "%s: what was counted of the key %s of policy %s\n", done, key, k.Policy)
		}
	}
	if limits == 0 {
		say(out, "no key had limits of its own\n")
	}
	if f.APIKeys > 0 {
		say(out, "%s: %d API keys, which do not count any more\n", done, f.APIKeys)
	}
	say(out, "%s: the key in %d records of changes\n", done, f.Records)
	for _, what := range f.Stays {
		say(out, "stays: %s\n", what)
	}
}

// notForgotten says what was not reached.
func notForgotten(f *node.ForgottenKeys) error {
	var lines []string
	for _, k := range f.Keys {
		if k.Error != "" {
			lines = append(lines, fmt.Sprintf("a key of policy %s: %s", k.Policy, k.Error))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(f.Missing)) {
		lines = append(lines, fmt.Sprintf("records of changes at %s: %s", id, f.Missing[id]))
	}
	if lines == nil {
		return nil
	}
	return cli.Unknown(errors.New("not all was reached, so try again later: " + printable(strings.Join(lines, "; "))))
}
