package monitorcmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node"
)

// Leases returns the command "drossel leases".
func Leases() *cobra.Command {
	var addr string
	var top int
	cmd := &cobra.Command{
		Use:   "leases",
		Short: "Show hot keys and their leases",
		Long: `Collects the leases of all members. A key's owner leases tokens to other nodes that
often receive checks for it.

  OUT          leased tokens that have not been reported as spent
  LEASABLE     the maximum: a quarter of BURST, or none of a small burst
  RENEWALS/S   lease requests that the owner answers per second
  HOLDERS      nodes and their tokens; "denies" means that the owner has told the
               node to deny for a while

Keys are shown as clients sent them, or by ID if no holder knows the key. The command
takes a quarter of a second, and two more seconds if a member is unreachable.

Exit codes: 0 all members answered, 1 some did not, 2 the node did not answer.`,
		Example: "  drossel leases --top 5",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if top < 1 {
				return fmt.Errorf("--top is %d, want 1 or more", top)
			}
			s, err := remote.Get[node.LeasesStatus](cmd.Context(), addr, "/v1/leases")
			if err != nil {
				return err
			}
			s.Limit(top)
			if err := output.Show(cmd, &s, printLeases); err != nil {
				return err
			}
			for _, m := range s.Members {
				if m.Error != "" {
					err := fmt.Errorf("%s did not answer, so the list may be incomplete: %s", m.ID, m.Error)
					return &cli.ExitError{Code: cli.ExitNo, Err: err}
				}
			}
			return nil
		},
	}
	remote.AddQueryFlags(cmd, &addr)
	cmd.Flags().IntVar(&top, "top", 20, "`NUMBER` of keys to list, by most leased tokens")
	return cmd
}

func printLeases(out io.Writer, s *node.LeasesStatus) error {
	if len(s.Groups) == 0 {
		_, err := fmt.Fprintf(out, "no leases, as seen by %s\n", s.Node)
		return err
	}
	w := output.NewTable(out)
	fmt.Fprintln(w, "POLICY\tKEY\tOWNER\tOUT\tLEASABLE\tBURST\tRENEWALS/S\tHOLDERS")
	for i := range s.Groups {
		g := &s.Groups[i]
		key := output.Printable(g.Key)
		if key == "" && g.Policy == "" {
			key = "id " + g.ID
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%.1f\t%s\n", output.Printable(g.Policy), key, output.Printable(g.Owner),
			output.ShortCount(g.Out), output.ShortCount(g.Lendable), output.ShortCount(g.Burst), g.RenewalRate,
			FormatHolders(g))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if s.More > 0 {
		_, err := fmt.Fprintf(out, "and %d more\n", s.More)
		return err
	}
	return nil
}

// FormatHolders formats the holders of a key's leases, with their tokens and deny leases.
func FormatHolders(g *node.LeasedGroup) string {
	var all []string
	for _, h := range g.Holders {
		text := fmt.Sprintf("%s %d", output.Printable(h.Node), h.Lent)
		if h.DenySecs > 0 {
			text += fmt.Sprintf(" (denies for %s)", output.FormatSeconds(h.DenySecs))
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}
