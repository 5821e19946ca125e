package monitorcmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node"
)

// Ring returns the command "drossel ring".
func Ring() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "ring",
		Short: "Show how partitions are distributed and have moved",
		Long: `Shows partition ownership as one node sees it, followed by that node's own partitions
and the moves since it started.

  OWNS       partitions that the member owns
  TARGET     partitions that it should own; a difference means that some are moving
  REPLICAS   how many of them the queried node replicates
  IF LOST    who would take them over if the member failed`,
		Example: `  drossel ring
  drossel ring partitions`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := remote.Get[node.RingStatus](cmd.Context(), addr, "/v1/ring")
			if err != nil {
				return err
			}
			return output.Show(cmd, &r, printRing)
		},
	}
	remote.AddQueryFlags(cmd, &addr)
	cmd.AddCommand(partitionsCommand())
	return cmd
}

func printRing(out io.Writer, r *node.RingStatus) error {
	output.PrintWrapped(out, "epoch %s as seen by %s: %s\n\n", r.Epoch, r.Node, r.Parameters)
	w := output.NewTable(out)
	fmt.Fprintln(w, "MEMBER\tOWNS\tSHARE\tTARGET\tREPLICAS\tIF LOST")
	for _, m := range r.Members {
		var next []string
		for _, id := range slices.Sorted(maps.Keys(m.FailsOver)) {
			next = append(next, fmt.Sprintf("%d to %s", m.FailsOver[id], id))
		}
		fmt.Fprintf(w, "%s\t%d\t%.1f %%\t%d\t%d\t%s\n", m.ID, m.Partitions, 100*m.Share, m.Placed, m.Copies,
			strings.Join(next, ", "))
	}
	if err := w.Flush(); err != nil || r.Here == nil || r.Moves == nil {
		return err
	}
	h, m := r.Here, r.Moves
	output.PrintWrapped(out, "\n%s decides %d, awaits acknowledgement for %d, is handing over %d, and replicates %d.\n"+
		"%d have no replica, and %d no known owner. Terms are %d to %d.\n",
		r.Node, h.Open, h.Claimed, h.Frozen, h.Copies, h.Uncopied, h.Unclaimed, h.LowestTerm, h.HighestTerm)
	output.PrintWrapped(out, "%d were handed over (median %s, max %s), %d received, and %d taken over, "+
		"%d of them without a replica.\n",
		m.Given, output.FormatSeconds(m.MedianSecs), output.FormatSeconds(m.MaxSecs), m.Received, m.Minted, m.Blank)
	if len(m.Last) == 0 {
		return nil
	}
	fmt.Fprint(out, "\nrecent moves:\n")
	w = output.NewTable(out)
	for i := range m.Last {
		fmt.Fprintf(w, "%d\t%s\n", m.Last[i].Partition, formatMove(&m.Last[i]))
	}
	return w.Flush()
}

// formatMove describes how and when a partition moved.
func formatMove(m *node.PartitionMove) string {
	text := m.How
	if standard, ok := map[string]string{"given": "handed over", "minted": "taken over"}[text]; ok {
		text = standard
	}
	switch {
	case m.From == "":
	case m.How == "given":
		text += " to " + m.From
	default:
		text += " from " + m.From
	}
	return fmt.Sprintf("%s %s ago", text, output.FormatSeconds(m.AgoSecs))
}

func partitionsCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "partitions",
		Short: "List all partitions",
		Long: `Shows each partition as one node sees it.

  HERE      its state on that node: open (the node decides), claimed (awaiting
            acknowledgement), frozen (being handed over), copy (a replica) or -
  OWNER     the member that has claimed it
  TERM      increases with every move
  TARGET    the member that should own it
  REPLICA   the member that replicates it, if the node is its owner or replica
  LAST      when it last moved to or from the node`,
		Example: "  drossel ring partitions --json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := remote.Get[[]node.PartitionStatus](cmd.Context(), addr, "/v1/ring/partitions")
			if err != nil {
				return err
			}
			return output.Show(cmd, all, printPartitions)
		},
	}
	remote.AddQueryFlags(cmd, &addr)
	return cmd
}

func printPartitions(out io.Writer, all []node.PartitionStatus) error {
	w := output.NewTable(out)
	fmt.Fprintln(w, "PARTITION\tHERE\tOWNER\tTERM\tTARGET\tREPLICA\tLAST")
	for i := range all {
		p := &all[i]
		last := "-"
		if p.Last != nil {
			last = formatMove(p.Last)
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%d\t%s\t%s\t%s\n", p.Partition, output.Dash(p.Here), output.Dash(p.Owner), p.Term,
			output.Dash(p.Placed), output.Dash(p.CopyAt), last)
	}
	return w.Flush()
}
