package accesscmd

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/transport/web"
)

// Credit returns the command "drossel credit".
func Credit() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "credit",
		Short:   "Top up prepaid credits",
		Example: "  drossel credit add prepaid acme 20 --id pay_1",
	}
	cmd.AddCommand(creditAddCommand())
	return cmd
}

func creditAddCommand() *cobra.Command {
	var addr, id string
	cmd := &cobra.Command{
		Use:   "add POLICY [KEY...] AMOUNT",
		Short: "Add credits to the balance of a key",
		Long: `Adds AMOUNT to the prepaid balance of a key, once for each --id. Give one KEY argument
for each key attribute. A negative amount, after "--", takes credits back. To see a
balance, run drossel usage.

Exit codes: 0 the credits are added, now or earlier, 1 the top-up is refused, 2 the
outcome is unknown: repeat the command with the same --id.`,
		Example: `  drossel credit add prepaid acme 20 --id pay_1
  drossel credit add prepaid acme --id refund_1 -- -20`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if id == "" {
				return errors.New("--id is missing: give the ID of the payment, so that a repetition adds nothing")
			}
			key, amount := args[:len(args)-1], args[len(args)-1]
			parts := remote.Client{Addr: addr}.KeyArgs(cmd.Context(), key)[1:]
			if err := checkKeySpelling(cmd, remote.Client{Addr: addr}, args[0], parts); err != nil {
				return err
			}
			in := api.TopUpRequest{Check: web.Check{Policy: args[0], Parts: web.Parts(parts)}, Amount: web.Decimal(amount), ID: id}
			var res policy.TopUpResult
			err := remote.Client{Addr: addr}.AskWithin(cmd.Context(), remote.SlowTimeout, http.MethodPost, "/v1/credits", in, &res)
			if err != nil {
				return err
			}
			if res.Warning != "" {
				fmt.Fprintf(cmd.ErrOrStderr(), "drossel: warning: %s\n", output.Printable(res.Warning))
			}
			if res.Repeated {
				return output.PrintResult(cmd, res, "already added; balance %s\n", res.Balance)
			}
			return output.PrintResult(cmd, res, "added %s; balance %s\n", amount, res.Balance)
		},
	}
	cmd.Flags().StringVar(&id, "id", "", "`ID` of the payment (required)")
	addSpellingForce(cmd)
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}
