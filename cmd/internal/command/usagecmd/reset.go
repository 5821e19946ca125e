package usagecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/web"
)

// Reset returns the command "drossel reset".
func Reset() *cobra.Command {
	var addr, name string
	var attributes []string
	var inline bool
	cmd := &cobra.Command{
		Use:   "reset POLICY [KEY...]",
		Short: "Clear the usage of a key, to unblock a customer",
		Long: `Clears the usage of a key and any ban or pause, on all nodes and in Redis. Give one KEY argument
for each key attribute, or name the key with --attr. Overrides, running requests, the
audit log, credits and the bill stay, as does the key's usage under other policies.

Exit codes: 0 the usage was cleared, 1 the key had none or the input is invalid,
2 some usage may remain.`,
		Example: `  drossel reset api acme --reason "ticket 4711"
  drossel reset api acme --name daily
  drossel reset login --attr ip=192.0.2.7`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			args = remote.Client{Addr: addr}.KeyArgs(cmd.Context(), args)
			byName, err := remote.ParseAttributes(attributes)
			if err != nil {
				return err
			}
			in := web.ResetRequest{Name: name, Inline: inline}
			in.Check = web.Check{Policy: args[0], Parts: web.Parts(args[1:]), Attributes: byName}
			var res policy.ResetResult
			c := remote.Client{Addr: addr}
			err = c.AskWithin(cmd.Context(), remote.SlowTimeout, http.MethodPost, "/v1/reset", in, &res)
			if err != nil {
				return err
			}
			switch out := cmd.OutOrStdout(); {
			case output.WantsJSON(cmd):
				err = json.NewEncoder(out).Encode(res)
			case res.Cleared && name != "":
				output.PrintWrapped(out, "reset: the key's usage of limit %s of policy %s\n", name, args[0])
			case res.Cleared:
				output.PrintWrapped(out, "reset: the key's usage of policy %s\n", args[0])
			}
			if err != nil {
				return err
			}
			keptCredits := name == "" && !inline && hasSpentCredits(cmd.Context(), c, args, attributes)
			switch {
			case keptCredits && res.Cleared:
				fmt.Fprintln(cmd.ErrOrStderr(), "drossel: note: "+keepsCredits)
			case keptCredits:
				return errors.New("nothing was reset, because " + keepsCredits)
			case !res.Cleared:
				return errors.New("nothing was reset, because the key has no usage there: check its spelling, " +
					"or run drossel why --latest KEY to see which policy denies it")
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&name, "name", "", "reset only the `LIMIT` with this name (default: all)")
	flags.StringArrayVar(&attributes, "attr", nil, "request attribute, as `NAME=VALUE`; may be repeated")
	flags.BoolVar(&inline, "inline", false, "reset a limit in code even if no node has seen its name")
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

const keepsCredits = "a reset keeps credits: to raise the key's balance, run drossel credit add"

// hasSpentCredits reports whether the key that args and attributes name is known to have used credits.
func hasSpentCredits(ctx context.Context, c remote.Client, args, attributes []string) bool {
	var usage node.KeyUsage
	query := url.Values{"policy": args[:1], "key": args[1:], "attr": attributes}
	if c.Ask(ctx, http.MethodGet, "/v1/usage?"+query.Encode(), nil, &usage) != nil {
		return false
	}
	return slices.ContainsFunc(usage.Limits, func(l node.LimitUsage) bool {
		used, _ := l.Used.Float64()
		return l.Credits != nil && used > 0
	})
}
