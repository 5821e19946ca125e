package accesscmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/english"
	"github.com/drossel-dev/drossel/node"
)

// maxSkippedPrinted limits the skipped networks that are printed. It is enough for the private and
// reserved networks that a public list usually has.
const maxSkippedPrinted = 20

// looksLikeListName matches the names of lists, and no address or network.
var looksLikeListName = regexp.MustCompile(`^[A-Za-z][^:/]*$`).MatchString

func blockImportCommand() *cobra.Command {
	var addr string
	var force bool
	cmd := &cobra.Command{
		Use:   "import NAME FILE",
		Short: "Replace a named list of blocked networks",
		Long: `Blocks the networks in FILE on all nodes, in place of those that the list NAME had. Blocks
from drossel block add do not change. FILE has an address or a network on each line, or
is a list of IPsum, FireHOL or Spamhaus. It may be compressed, and - is standard input.
If it is empty or has a line that is not understood, the list stays as it was.

Networks that block add accepts only with --force are skipped and reported. A cluster has
at most 100 lists, with 1,000,000 networks in all.

` + blockExitCodes,
		Example: `  drossel block import firehol firehol_level1.netset
  drossel block rm firehol`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			networks, err := readNetworkFile(cmd.InOrStdin(), args[1])
			if err != nil {
				return fmt.Errorf("nothing was imported: %w", err)
			}
			in := api.BlockListRequest{Name: args[0], Networks: networks, Force: force}
			return changeBlockList(cmd, addr, "/v1/blocks/lists", in)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "also block private, loopback and very wide networks, and trusted proxies")
	remote.AddChangeFlags(cmd, &addr)
	return cmd
}

func readNetworkFile(source io.Reader, name string) ([]netip.Prefix, error) {
	if name == "-" {
		name = "standard input"
	} else {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		source = f
	}
	networks, err := readNetworks(source)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return networks, nil
}

// changeBlockList imports or removes a list, and prints the result.
func changeBlockList(cmd *cobra.Command, addr, path string, in any) error {
	var s node.BlockListStatus
	err := remote.Client{Addr: addr}.AskWithin(cmd.Context(), 10*time.Minute, http.MethodPost, path, in, &s)
	switch out := cmd.OutOrStdout(); {
	case err != nil:
	case output.WantsJSON(cmd):
		err = json.NewEncoder(out).Encode(s)
	case s.List != nil: // an import
		err = printImportedList(cmd, &s)
	case s.Previous != nil: // a removal
		_, err = fmt.Fprintf(out, "removed the list %s, which had %s\n", s.Previous.Name, countNetworks(s.Previous.Networks))
	}
	if err != nil {
		return err
	}
	return missingNodes(s.Missing)
}

func countNetworks(n int) string { return english.Count(n, "network", "networks") }

func printImportedList(cmd *cobra.Command, s *node.BlockListStatus) error {
	var text strings.Builder
	fmt.Fprintf(&text, "the list %s blocks %s", s.List.Name, countNetworks(s.List.Networks))
	if s.Previous != nil {
		fmt.Fprintf(&text, "; it had %s", english.Number(int64(s.Previous.Networks)))
	}
	if s.SkippedCount > 0 {
		fmt.Fprintf(&text, "\nskipped %s, which only --force blocks:", countNetworks(s.SkippedCount))
	}
	for _, skipped := range s.Skipped[:min(len(s.Skipped), maxSkippedPrinted)] {
		fmt.Fprintf(&text, "\n  %s %s", skipped.Network, output.Printable(skipped.Why))
	}
	if s.SkippedCount > maxSkippedPrinted {
		fmt.Fprintf(&text, "\n  and %d more", s.SkippedCount-maxSkippedPrinted)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), text.String())
	if !s.Persisted {
		fmt.Fprintln(cmd.ErrOrStderr(),
			"drossel: warning: the list is not on disk (no --data-dir), so restarting all nodes may remove it")
	}
	return err
}

func printBlockLists(out io.Writer, lists []node.BlockList) error {
	rows := [][]string{{"LIST", "NETWORKS", "IMPORTED (UTC)", "BY", "REASON"}}
	for _, l := range lists {
		rows = append(rows, []string{
			l.Name, english.Number(int64(l.Networks)), l.Time.UTC().Format(time.DateTime), l.By, l.Reason,
		})
	}
	err := printUncut(out, rows)
	for _, l := range lists {
		for _, network := range l.Overlapping {
			fmt.Fprintf(out, "%s is on the list %s\n", node.Block{Network: network}.Name(), l.Name)
		}
	}
	return err
}
