package accesscmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node"
)

const blockExitCodes = `Exit codes: 0 all nodes applied the change, 1 it was rejected, 2 some nodes did not
answer. Those are listed, and catch up when they are reachable.`

// Block returns the command "drossel block".
func Block() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "block",
		Short: "Deny all requests from an address or a network",
		Long: `All nodes deny the checks that have a blocked address, under every policy and rate in
code. Exempt requests pass, and requests in flight can finish. A block lasts until you
remove it or it expires, and with --data-dir across a restart of all nodes. A cluster has
at most 20,000 blocks, besides those of lists. These commands require the role admin.`,
		Example: `  drossel block add 203.0.113.0/24 --for 1h --reason "scraping"
  drossel block import firehol firehol_level1.netset
  drossel block list
  drossel block rm 203.0.113.0/24`,
	}
	cmd.AddCommand(blockAddCommand(), blockImportCommand(), blockListCommand(), blockRemoveCommand())
	return cmd
}

func blockAddCommand() *cobra.Command {
	var addr string
	var force bool
	var expiry remote.ExpiryFlags
	cmd := &cobra.Command{
		Use:   "add NETWORK",
		Short: "Block an address or a network on all nodes",
		Long: `Without --for or --until, the block is permanent. Repeat the command to replace its expiry
and its reason, but only --force lets a permanent block end. Operators can see the
--reason, but clients cannot.

A network that may lock out your own users needs --force: one that is private or loopback,
wider than a /8 or a /16 of IPv6, or that overlaps the node's --trusted-networks.

` + blockExitCodes,
		Example: `  drossel block add 203.0.113.7 --for 24h --reason "ticket 4711"
  drossel block add 2001:db8:1:2::/64`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in := api.BlockRequest{Network: args[0], Force: force}
			expiresAt, err := expiry.Value(cmd)
			if err != nil {
				return err
			}
			if expiresAt != "" {
				in.ExpiresAt = &expiresAt
			}
			return askBlocks(cmd, addr, http.MethodPost, "/v1/blocks", in, printAddedBlock)
		},
	}
	expiry.Add(cmd, "the block ends")
	cmd.Flags().BoolVar(&force, "force", false, "accept a network that may lock out your own users, or end a permanent block")
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

func printAddedBlock(cmd *cobra.Command, s *node.BlockStatus) error {
	for _, b := range s.Blocks {
		text := "blocked " + b.Name() + " " + blockEnd(b)
		if s.Previous != nil {
			text += "; it was blocked " + blockEnd(*s.Previous)
		}
		if _, err := fmt.Fprintln(cmd.OutOrStdout(), text); err != nil {
			return err
		}
		if ip := b.Network.Addr(); ip.Is6() && b.Network.Bits() > 64 {
			network, _ := ip.Prefix(64) // it is IPv6
			fmt.Fprintf(cmd.ErrOrStderr(), "drossel: an IPv6 client can usually choose any address of its /64: "+
				"to cover that, block %s\n", network)
		}
	}
	if !s.Persisted {
		fmt.Fprintln(cmd.ErrOrStderr(),
			"drossel: warning: the block is not on disk (no --data-dir), so restarting all nodes may remove it")
	}
	return nil
}

func blockEnd(b node.Block) string {
	if b.ExpiresAt.IsZero() {
		return "permanently"
	}
	return "until " + b.ExpiresAt.UTC().Format(time.DateTime) + " UTC"
}

func blockRemoveCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "rm NETWORK|LIST",
		Short: "Remove a block or a list on all nodes",
		Long: `Removes the block of exactly this network, and names other blocks that still overlap it.
With the name of a list, it removes the whole list.

` + blockExitCodes,
		Example: "  drossel block rm 203.0.113.0/24",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if looksLikeListName(args[0]) {
				return changeBlockList(cmd, addr, "/v1/blocks/lists/remove", api.BlockListRequest{Name: args[0]})
			}
			in := api.BlockRequest{Network: args[0]}
			return askBlocks(cmd, addr, http.MethodPost, "/v1/blocks/remove", in, printRemovedBlock)
		},
	}
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

func printRemovedBlock(cmd *cobra.Command, s *node.BlockStatus) error {
	if s.Previous == nil {
		return errors.New("the node has not named the removed block: check with drossel block list")
	}
	name := s.Previous.Name()
	_, err := fmt.Fprintln(cmd.OutOrStdout(), "removed the block of "+name)
	if len(s.Blocks) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "drossel: warning: the block of %s still overlaps it: see drossel block list %s\n",
			s.Blocks[0].Name(), name)
	}
	for _, l := range s.Lists {
		fmt.Fprintf(cmd.ErrOrStderr(), "drossel: warning: the list %s still overlaps it\n", l.Name)
	}
	return err
}

func blockListCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "list [NETWORK]",
		Short: "List blocks and lists, with who added them, when and why",
		Long: `Shows all blocks and lists, or those that overlap an address or a network.

Exit codes: 0 all nodes answered, 1 the request was rejected, 2 some nodes did not answer,
and are listed.`,
		Example: `  drossel block list
  drossel block list 203.0.113.7 --json`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return askBlocks(cmd, addr, http.MethodGet, "/v1/blocks?"+url.Values{"network": args}.Encode(), nil, printBlocks)
		},
	}
	remote.AddAddrFlags(cmd, &addr)
	output.AddJSONFlag(cmd)
	return cmd
}

func printBlocks(cmd *cobra.Command, s *node.BlockStatus) (err error) {
	out := output.TableWriter(cmd)
	rows := [][]string{{"NETWORK", "SINCE (UTC)", "UNTIL (UTC)", "BY", "REASON"}}
	for _, b := range s.Blocks {
		until := "permanent"
		if !b.ExpiresAt.IsZero() {
			until = b.ExpiresAt.UTC().Format(time.DateTime)
		}
		rows = append(rows, []string{b.Name(), b.Time.UTC().Format(time.DateTime), until, b.By, b.Reason})
	}
	switch {
	case len(s.Blocks) == 0 && len(s.Lists) == 0:
		_, err = fmt.Fprintln(out, "no blocks found")
	case len(s.Lists) == 0:
		err = printUncut(out, rows)
	case len(s.Blocks) == 0:
		err = printBlockLists(out, s.Lists)
	default:
		err = printUncut(out, rows)
		fmt.Fprintln(out)
		err = errors.Join(err, printBlockLists(out, s.Lists))
	}
	return err
}

// printUncut prints a table that grows rather than shorten a network or a date. Only its last column wraps.
func printUncut(out io.Writer, rows [][]string) error {
	const gap, lastColumn = 2, 24
	t := output.NewTable(out)
	width := lastColumn
	for column := range len(rows[0]) - 1 {
		widest := 0
		for _, row := range rows {
			widest = max(widest, output.DisplayWidth(output.Printable(row[column])))
		}
		width += widest + gap
	}
	t.Width = max(t.Width, width)
	for _, row := range rows {
		for i := range row {
			row[i] = output.Printable(row[i])
		}
		fmt.Fprintln(t, strings.Join(row, "\t"))
	}
	return t.Flush()
}

// askBlocks sends a request and prints its result. The error names the nodes that did not answer.
func askBlocks(
	cmd *cobra.Command, addr, method, path string, in any, show func(*cobra.Command, *node.BlockStatus) error,
) error {
	var s node.BlockStatus
	err := remote.Client{Addr: addr}.AskWithin(cmd.Context(), remote.SlowTimeout, method, path, in, &s)
	switch {
	case err != nil:
	case output.WantsJSON(cmd):
		err = json.NewEncoder(cmd.OutOrStdout()).Encode(s)
	default:
		err = show(cmd, &s)
	}
	if err != nil {
		return err
	}
	return missingNodes(s.Missing)
}

// missingNodes returns an error that names the nodes that did not answer, if there are any.
func missingNodes(missing map[string]string) error {
	if len(missing) == 0 {
		return nil
	}
	text := "these nodes may not have this state:"
	for _, id := range slices.Sorted(maps.Keys(missing)) {
		text += "\n  " + output.Printable(id+": "+missing[id])
	}
	return cli.Unknown(errors.New(text))
}
