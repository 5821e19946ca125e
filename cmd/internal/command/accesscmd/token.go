package accesscmd

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
)

// Token returns the command "drossel token".
func Token() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Manage the access tokens of services and operators",
		Long: `Once the cluster has an access token, every non-loopback listener requires one. Loopback
listeners never do. A change has reached all nodes when the command returns.

Clients send "Authorization: Bearer TOKEN". Gateways that forward their own clients'
Authorization header use X-Drossel-Token instead. This program reads --token-file or
DROSSEL_TOKEN.

If you lose the last admin token, restart one node with --http 127.0.0.1:7080, and
create another there.`,
		Example: `  drossel token new ops --role admin > ops.token    # the first one, on a node's machine
  drossel token new shop --addr 10.0.0.1:7080 --token-file ops.token
  drossel token rm shop --addr 10.0.0.1:7080 --token-file ops.token`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(tokenNewCommand(), tokenListCommand(), tokenGetCommand(), tokenRevokeCommand(), tokenGenerateCommand())
	return cmd
}

func tokenNewCommand() *cobra.Command {
	var addr, role, rate string
	var policies, networks []string
	var lifetime time.Duration
	var allowReset, force bool
	cmd := &cobra.Command{
		Use:   "new NAME",
		Short: "Create an access token, and print it once",
		Long: `Nodes store only the token's hash, so it cannot be shown again. The roles are:

  check      may check and reserve
  read       may view policies, members, overrides, leases and metrics
  admin      may do all of that, and make changes
  tenant     may ask why requests of the tenant NAME were denied
  customers  may manage customers and API keys, and read usage

Exit codes: 0 all nodes have it, 1 it was not created, 2 some nodes do not have it yet,
or none answered.`,
		Example: "  drossel token new shop --policies 'shop-*' --from 10.0.0.0/8 --rate 5000/s > shop.token",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in := api.TokenRequest{
				Name: args[0], Role: role, Policies: policies, Networks: networks, Rate: rate, Reset: allowReset, Force: force,
			}
			if lifetime != 0 {
				in.Lasts = new(lifetime.String())
			}
			created, err := remote.Post[api.TokenResponse](cmd.Context(), addr, "/v1/tokens", in)
			if err != nil {
				return err
			}
			if err := output.ShowText(cmd, created, created.Token+"\n"); err != nil {
				return fmt.Errorf("the token was created but could not be printed: revoke it: %w", err)
			}
			if created.First {
				fmt.Fprintln(cmd.ErrOrStderr(), "drossel: this is the first token: non-loopback listeners now require one")
			}
			if rate != "" && role != string(access.Check) {
				fmt.Fprintln(cmd.ErrOrStderr(), "drossel: warning: --rate limits only the calls of the role check. "+
					"It does not limit reads, changes, or charges and refunds by a customer's ID")
			}
			return reportTokenChange(cmd.ErrOrStderr(), &created.TokenChange)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&role, "role", string(access.Check), "`ROLE` of the token: check, read, admin, tenant or customers")
	flags.StringSliceVar(&policies, "policies", nil,
		"`NAMES` of the policies that the token may use; * is a wildcard (default: all)")
	flags.BoolVar(&allowReset, "allow-reset", false, "let a token with the role check reset the keys of its policies")
	flags.BoolVar(&force, "force", false, "create the first token even if that locks out callers on other machines")
	flags.StringSliceVar(&networks, "from", nil,
		"`NETWORKS` from which the token may be used, such as 10.0.0.0/8 or private (default: anywhere)")
	flags.StringVar(&rate, "rate", "",
		"maximum `RATE` of the token's checks across the cluster, such as 5000/s (default: unlimited)")
	flags.DurationVar(&lifetime, "expires-in", 0, "lifetime of the token, such as 720h (default: unlimited)")
	cli.Complete(cmd, "role", "check", "read", "admin", "tenant")
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

// reportTokenChange warns if a change is not on disk. It returns an error if some nodes have not
// received the change yet.
func reportTokenChange(out io.Writer, c *node.TokenChange) error {
	if !c.Kept {
		fmt.Fprintln(out, "drossel: warning: the node keeps it in memory only (no --data-dir): "+
			"it is lost if all nodes are down at once")
	}
	if len(c.Lack) == 0 {
		return nil
	}
	var lines []string
	for _, id := range slices.Sorted(maps.Keys(c.Lack)) {
		lines = append(lines, id+": "+c.Lack[id])
	}
	return cli.Unknown(errors.New("some nodes will receive the change once they are reachable: " +
		output.Printable(strings.Join(lines, "; "))))
}

func tokenListCommand() *cobra.Command {
	var addr string
	var all bool
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List access tokens and their permissions",
		Example: "  drossel token list --all",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := remote.Get[[]access.Listed](cmd.Context(), addr, "/v1/tokens")
			if err != nil {
				return err
			}
			out := output.TableWriter(cmd)
			if len(list) == 0 && !output.WantsJSON(cmd) {
				_, err := fmt.Fprintln(out, "no tokens found: anyone who can reach a node has full access, "+
					"unless it has an --admin-token-file")
				return err
			}
			if !all {
				list = slices.DeleteFunc(list, func(t access.Listed) bool { return !t.Revoked.IsZero() })
			}
			return output.Show(cmd, list, printTokens)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "include revoked tokens")
	remote.AddQueryFlags(cmd, &addr)
	return cmd
}

func tokenGetCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "get NAME",
		Short: "Show an access token's permissions",
		Long: `Takes the token's name or ID. The token itself cannot be shown.

Exit codes: 0 found, even if it is revoked, 1 no such token, 2 no node answered.`,
		Example: "  drossel token get shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := remote.Get[[]access.Listed](cmd.Context(), addr, "/v1/tokens")
			if err != nil {
				return err
			}
			list = slices.DeleteFunc(list, func(t access.Listed) bool { return t.Name != args[0] && t.ID != args[0] })
			if len(list) == 0 {
				return errors.New("no access token has this name or ID: see drossel token list --all")
			}
			// Revoked tokens may share their name with a valid one.
			found := slices.MaxFunc(list, func(a, b access.Listed) int { return a.Made.Compare(b.Made) })
			if i := slices.IndexFunc(list, func(t access.Listed) bool { return t.Revoked.IsZero() }); i >= 0 {
				found = list[i]
			}
			if output.WantsJSON(cmd) {
				return output.PrintJSON(cmd.OutOrStdout(), found)
			}
			return printTokens(output.WideWriter{Writer: cmd.OutOrStdout()}, []access.Listed{found})
		},
	}
	remote.AddAddrFlags(cmd, &addr)
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

func printTokens(out io.Writer, list []access.Listed) error {
	rows := output.NewTable(out)
	fmt.Fprintln(rows, "NAME\tID\tROLE\tPOLICIES\tFROM\tRATE\tCREATED\tEXPIRES")
	for _, t := range list {
		var networks []string
		for _, n := range t.Networks {
			networks = append(networks, n.String())
		}
		if t.Reset {
			t.Role += "+reset"
		}
		expires := "-"
		switch {
		case !t.Revoked.IsZero():
			expires = "revoked " + t.Revoked.Local().Format(time.DateTime)
		case t.Unknown:
			expires = "created by a newer version"
		case !t.Ends.IsZero():
			expires = t.Ends.Local().Format(time.DateTime)
		}
		fmt.Fprintf(rows, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", t.Name, t.ID, t.Role,
			output.Dash(strings.Join(t.Policies, ",")), output.Dash(strings.Join(networks, ",")),
			output.Dash(t.Rate), t.Made.Local().Format(time.DateTime), expires)
	}
	return rows.Flush()
}

func tokenRevokeCommand() *cobra.Command {
	var addr string
	var force bool
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Revoke an access token",
		Long: `Takes the token's name, or its ID from drossel token list. This cannot be undone.
Listeners keep requiring a token after the last one is revoked.

Exit codes: 0 all nodes reject it, 1 no such token, 2 some nodes do not know yet, or
none answered.`,
		Example: "  drossel token rm shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in := api.RevokeRequest{Name: args[0], Force: force}
			c, err := remote.Post[node.TokenChange](cmd.Context(), addr, "/v1/tokens/revoke", in)
			if err != nil {
				return err
			}
			var text []byte
			for _, t := range c.Tokens {
				text = fmt.Appendf(text, "revoked %s (%s)\n", output.Printable(t.Name), t.ID)
			}
			if err := output.PrintResult(cmd, c, "%s", text); err != nil {
				return err
			}
			return reportTokenChange(cmd.ErrOrStderr(), &c)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "allow revoking the last admin token")
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

func tokenGenerateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "generate",
		Short:   "Generate a token for --admin-token-file, without a node",
		Long:    "The token works only on nodes that are started with drossel serve --admin-token-file.",
		Example: "  drossel token generate > admin.token",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			token := access.NewText()
			return output.PrintResult(cmd, map[string]string{"token": token}, "%s\n", token)
		},
	}
	output.AddExplicitJSONFlag(cmd)
	return cmd
}
