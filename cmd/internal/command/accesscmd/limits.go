package accesscmd

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node"
)

// Limits returns the command "drossel limits".
func Limits() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "limits",
		Short: "Turn limits off for a while, and on again",
		Long: `Limits that are off deny and delay nothing, but quotas keep counting and requests are
billed. drossel status shows what is off. To change the limits of one key, use
drossel override.`,
		Example: `  drossel limits off --reason "incident 12"
  drossel limits on`,
	}
	cmd.AddCommand(limitsOffCommand(), limitsOnCommand())
	return cmd
}

const limitsExitCodes = `

Requires the role admin. Exit codes: 0 all nodes applied the change, 1 it was rejected,
2 some nodes did not answer. Those are listed, and the others applied it.`

func limitsOffCommand() *cobra.Command {
	var addr string
	var expiry remote.ExpiryFlags
	cmd := &cobra.Command{
		Use:   "off [NAME]",
		Short: "Turn off the limits of a policy or a limit in code, or all",
		Long: `They stay off for an hour, unless you give --for or --until. Repeat the command to move
the end.

Limits in money or model tokens, protect and the pacing of outgoing calls need their
NAME. API keys, suspensions, blocks, limits of 0, credits, pauses and breakers always
apply.` + limitsExitCodes,
		Example: `  drossel limits off --reason "incident 12"
  drossel limits off exports --for 2h`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in := api.LimitsOffRequest{Name: optionalArg(args)}
			expiresAt, err := expiry.Value(cmd)
			if err != nil {
				return err
			}
			if expiresAt != "" {
				in.ExpiresAt = &expiresAt
			}
			return switchLimits(cmd, addr, "/v1/enforcement/off", in)
		},
	}
	expiry.Add(cmd, "the limits are on again")
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

func limitsOnCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "on [NAME]",
		Short: "Turn limits on again",
		Long:  "Without a NAME, this also turns on the limits that were turned off by name." + limitsExitCodes,
		Example: `  drossel limits on
  drossel limits on exports`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return switchLimits(cmd, addr, "/v1/enforcement/on", api.LimitsOnRequest{Name: optionalArg(args)})
		},
	}
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

func optionalArg(args []string) *string {
	if len(args) == 0 {
		return nil
	}
	return &args[0]
}

// switchLimits sends a change, and prints what is off afterwards.
func switchLimits(cmd *cobra.Command, addr, path string, in any) error {
	var s node.EnforcementStatus
	client := remote.Client{Addr: addr}
	if err := client.Ask(cmd.Context(), http.MethodPost, path, in, &s); err != nil {
		return err
	}
	if !s.Kept && len(s.Off) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(),
			"drossel: warning: this is not on disk (no --data-dir), so restarting all nodes may turn the limits on")
	}
	if s.Unchanged && !output.WantsJSON(cmd) {
		fmt.Fprintln(cmd.ErrOrStderr(), "drossel: the limits were on already")
	}
	var text strings.Builder
	for _, off := range s.Off {
		fmt.Fprintln(&text, output.Printable(off.String()))
		if off.Name == "" {
			fmt.Fprintln(&text, "Limits in money or model tokens, protect and the pacing of outgoing calls need their name.")
		}
	}
	if len(s.Off) == 0 {
		fmt.Fprintln(&text, "All limits are on.")
	}
	if err := output.ShowText(cmd, s, text.String()); err != nil {
		return err
	}
	return lackError(s.Lack)
}
