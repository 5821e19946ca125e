package checkcmd

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/settings"
	"github.com/drossel-dev/drossel/transport/web"
)

// Settle returns the command "drossel settle".
func Settle() *cobra.Command {
	var addr string
	var used []string
	var failed bool
	var served policy.Served
	cmd := &cobra.Command{
		Use:   "settle ID",
		Short: "Report the actual usage of a reservation",
		Long: `Refunds what was reserved but not used, and charges what was used beyond that. For a
unit that --used omits, the reserved amount is charged. The first settlement is final,
so the command is idempotent.

Exit codes: 0 settled, now or earlier, 2 otherwise.`,
		Example:     "  drossel settle \"$id\" --used input_tokens=812,output_tokens=97",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{cli.ExitIsDecision: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			byUnit, err := remote.ParseAmounts("used", used)
			if err != nil {
				return err
			}
			req := map[string]any{"id": args[0], "used": byUnit}
			if failed {
				req["failed"] = true
			}
			if served != (policy.Served{}) {
				req["served"] = served
			}
			s, err := remote.Post[web.Settlement](cmd.Context(), addr, "/v1/settle", req)
			if err != nil {
				return err
			}
			return output.Show(cmd, s, printSettlement)
		},
	}
	flags := cmd.Flags()
	remote.AddAddrFlags(cmd, &addr)
	flags.StringSliceVar(&used, "used", nil, "actual usage, as `UNIT=COUNT,...`")
	flags.BoolVar(&failed, "failed", false,
		"report that the backend failed or timed out, for a policy with protect")
	flags.StringVar(&served.Model, "model", "", "`NAME` of the model that answered, for its prices")
	flags.StringVar(&served.ServiceTier, "service-tier", "", "`NAME` of the provider's service tier, for its prices")
	flags.Int64Var(&served.CacheRead, "cache-read", 0,
		"`COUNT` of the input_tokens that were read from the provider's cache")
	flags.Int64Var(&served.CacheWrite, "cache-write", 0,
		"`COUNT` of the input_tokens that were written to the provider's cache")
	flags.Int64Var(&served.CacheWrite1h, "cache-write-1h", 0, "`COUNT` of the written tokens that are kept for an hour")
	settings.CommandLineOnly(flags, "failed", "model", "service-tier", "cache-read", "cache-write", "cache-write-1h")
	flags.Bool("json", false, "print as JSON")
	return cmd
}

// Cancel returns the command "drossel cancel".
func Cancel() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel a reservation and refund its tokens",
		Long: `Use it if the request was never sent, or used nothing.

Exit codes: 0 cancelled, 2 otherwise.`,
		Example:     "  drossel cancel \"$id\"",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{cli.ExitIsDecision: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			in := map[string]any{"id": args[0]}
			answer, err := remote.Post[json.RawMessage](cmd.Context(), addr, "/v1/cancel", in)
			if err != nil {
				return err
			}
			text := "cancelled"
			if output.WantsJSON(cmd) {
				text = string(answer)
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
			return err
		},
	}
	remote.AddAddrFlags(cmd, &addr)
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

func printSettlement(out io.Writer, s web.Settlement) error {
	text := "settled: " + formatAmounts(s.Used)
	if len(s.Used) == 0 {
		text = "settled"
	}
	switch {
	case s.Repeated:
		text = "already settled: the first settlement is final"
	case s.Estimated:
		text += " (units missing from --used are charged as reserved)"
	}
	_, err := fmt.Fprintln(out, text)
	return err
}
