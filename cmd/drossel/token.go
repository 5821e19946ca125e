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
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/nodeapi"
	"github.com/drossel-dev/drossel/cmd/internal/settings"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/access"
)

func tokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Say who may ask the nodes, and for what",
		Long: `Token makes, lists and revokes the tokens by which nodes know their callers. As
soon as there is one, every door off loopback asks each caller for his own; doors on
127.0.0.1 ask nobody. All nodes know of a change when the command returns.

  drossel token new ops --role admin > ops.token         the first one, on the machine of a node
  drossel token new shop --addr 10.0.0.1:7080 --token-file ops.token
  drossel token revoke shop --addr 10.0.0.1:7080 --token-file ops.token

Callers send it as "Authorization: Bearer TOKEN", and the commands of this program
with --token-file or DROSSEL_TOKEN. Gateways that pass on what their own clients
send as Authorization use the header X-Drossel-Token.

Who has lost the last token with the role admin makes another one through a door on
loopback: restart one node with --http 127.0.0.1:7080.`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(tokenNewCommand(), tokenListCommand(), tokenRevokeCommand(), tokenTextCommand())
	return cmd
}

func tokenNewCommand() *cobra.Command {
	var addr, role, rate string
	var policies, networks []string
	var lasts time.Duration
	cmd := &cobra.Command{
		Use:   "new NAME",
		Short: "Make a token, and print it this once",
		Long: `New makes a token for the whole cluster and prints it. Nodes keep only a hash of it,
so it can't be shown again.

  check   may ask for checks
  read    may see policies, members, limits of keys, leases and metrics
  admin   may do all that, and change it
  tenant  may ask why requests of the tenant NAME were denied

The exit code is 0 if all nodes know it, 1 if it can't be made, 2 if some nodes do
not know it yet, or none answers.`,
		Example: "  drossel token new shop --policies 'shop-*' --from 10.0.0.0/8 --rate 5000/s > shop.token",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in := map[string]any{"name": args[0], "role": role, "policies": policies, "networks": networks}
			if rate != "" {
				in["rate"] = rate
			}
			if lasts != 0 {
				in["lasts"] = lasts.String()
			}
			var made nodeapi.TokenResponse
			if err := (client{addr}).ask(cmd.Context(), http.MethodPost, "/v1/tokens", in, &made); err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			if wantsJSON(cmd) {
				if err := json.NewEncoder(out).Encode(made); err != nil {
					return err
				}
			} else if _, err := fmt.Fprintln(out, made.Token); err != nil {
				return fmt.Errorf("the token was made, and could not be printed: revoke it: %w", err)
			}
			if made.First {
				fmt.Fprintln(cmd.ErrOrStderr(), "drossel: this is the first token: from now on each caller of a node that listens off loopback needs one "+
					"(nodes with --no-token-for check,read give them time)")
			}
			return spreadTo(cmd.ErrOrStderr(), &made.TokenChange)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&role, "role", string(access.Check), "what it is for: check, read, admin or tenant")
	flags.StringSliceVar(&policies, "policies", nil, "`NAMES` of the policies that it may ask for, in which * stands for any text (default: all)")
	flags.StringSliceVar(&networks, "from", nil, "`NETWORKS` that it may be used from, such as 10.0.0.0/8, or private (default: anywhere)")
	flags.StringVar(&rate, "rate", "", "the `RATE` of checks that it has in the whole cluster, such as 5000/s (default: any)")
	flags.DurationVar(&lasts, "expires-in", 0, "`TIME` after which it does not count any more, such as 720h (default: never)")
	settings.Alias(flags, "expires-in", "for")
	cli.Complete(cmd, "role", "check", "read", "admin", "tenant")
	addChangeFlags(cmd, &addr)
	return cmd
}

// spreadTo says what a change of the tokens still lacks.
func spreadTo(out io.Writer, c *node.TokenChange) error {
	if !c.Kept {
		fmt.Fprintln(out, "drossel: warning: the node keeps it in memory only (no --data-dir): it is lost if all nodes are down at once")
	}
	if len(c.Lack) == 0 {
		return nil
	}
	var lines []string
	for _, id := range slices.Sorted(maps.Keys(c.Lack)) {
		lines = append(lines, id+": "+c.Lack[id])
	}
	return cli.Unknown(errors.New("some nodes do not know it yet; they learn it as soon as they are reached: " + printable(strings.Join(lines, "; "))))
}

func tokenListCommand() *cobra.Command {
	var addr string
	var asJSON, all bool
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the tokens there are",
		Long:  `List shows what the tokens of the cluster may do. The tokens themselves are not known to anybody but those who have them.`,
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var list []access.Listed
			if err := (client{addr}).ask(cmd.Context(), http.MethodGet, "/v1/tokens", nil, &list); err != nil {
				return err
			}
			out := tableOut(cmd)
			if len(list) == 0 && !asJSON {
				_, err := fmt.Fprintln(out, "there are none: whoever reaches a node may ask for everything, unless it has an --admin-token-file")
				return err
			}
			if !all {
				list = slices.DeleteFunc(list, func(t access.Listed) bool { return !t.Revoked.IsZero() })
			}
			if asJSON {
				return json.NewEncoder(out).Encode(list)
			}
			return printTokens(out, list)
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "with those that were revoked")
	addFlags(cmd, &addr, &asJSON)
	return cmd
}

func printTokens(out io.Writer, list []access.Listed) error {
	rows := newTable(out)
	fmt.Fprintln(rows, "NAME\tID\tROLE\tPOLICIES\tFROM\tRATE\tMADE\tENDS")
	for _, t := range list {
		var networks []string
		for _, n := range t.Networks {
			networks = append(networks, n.String())
		}
		ends := "-"
		switch {
		case !t.Revoked.IsZero():
			ends = "revoked " + t.Revoked.Local().Format(time.DateTime)
		case t.Unknown:
			ends = "made by a later version"
		case !t.Ends.IsZero():
			ends = t.Ends.Local().Format(time.DateTime)
		}
		fmt.Fprintf(rows, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", t.Name, t.ID, t.Role, dash(strings.Join(t.Policies, ",")), dash(strings.Join(networks, ",")),
			dash(t.Rate), t.Made.Local().Format(time.DateTime), ends)
	}
	return rows.Flush()
}

func tokenRevokeCommand() *cobra.Command {
	var addr string
	var force bool
	cmd := &cobra.Command{
		Aliases: []string{"revoke"},
		Use:     "rm NAME",
		Short:   "Have a token count no more",
		Long: `Revoke has all nodes refuse a token, which is named by its name or the ID that list
shows. It can't be undone. Doors stay closed when the last token is revoked.

The exit code is 0 if all nodes know it, 1 if there is no such token, 2 if some nodes
do not know it yet, or none answers.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var c node.TokenChange
			if err := (client{addr}).ask(cmd.Context(), http.MethodPost, "/v1/tokens/revoke", map[string]any{"name": args[0], "force": force}, &c); err != nil {
				return err
			}
			var text []byte
			for _, t := range c.Tokens {
				text = fmt.Appendf(text, "revoked %s (%s)\n", printable(t.Name), t.ID)
			}
			if err := printResult(cmd, c, "%s", text); err != nil {
				return err
			}
			return spreadTo(cmd.ErrOrStderr(), &c)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "also the last one with the role admin")
	addChangeFlags(cmd, &addr)
	return cmd
}

func tokenTextCommand() *cobra.Command {
	cmd := &cobra.Command{
		Aliases: []string{"text"},
		Use:     "generate",
		Short:   "Print a text for serve --admin-token-file",
		Long: `Text prints a new random token and asks no node. It counts at nodes that are given it
in a file: drossel serve --admin-token-file FILE.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			token := access.NewText()
			return printResult(cmd, map[string]string{"token": token}, "%s\n", token)
		},
	}
	addExplicitJSON(cmd)
	return cmd
}
