package migratecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/beside"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/server"
)

// Differences returns the command "drossel differences".
func Differences() *cobra.Command {
	var addr string
	var top int
	cmd := &cobra.Command{
		Use:   "differences",
		Short: "Compare decisions with Envoy's previous rate limit service",
		Long: `Shows how Drossel and the service at --envoy-old (a flag of drossel serve) have decided
the same requests since the node started. Each node reports only the requests that it
received. Keys are shown as clients sent them. Requires the role read.

  AGREED           both admitted, or both denied
  OLD DENIED       only the old service denied
  DROSSEL DENIED   only Drossel denied
  NOT COMPARED     only Drossel decided

Descriptors that match no policy are listed under "(none)".

Exit codes: 0 all decisions agree, 1 some differ, 2 unknown.`,
		Example: "  drossel differences --top 50",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if top < 0 {
				return cli.Unknown(fmt.Errorf("--top is %d, want 0 or more", top))
			}
			d, err := remote.Get[server.Differences](cmd.Context(), addr, "/v1/differences")
			if err != nil {
				return cli.Unknown(err)
			}
			if d.Answers == "" {
				return cli.Unknown(errors.New("this node has no old rate limit service to compare with: " +
					"start it with --envoy-old HOST:PORT"))
			}
			return showDifferences(cmd, &d, top)
		},
	}
	remote.AddQueryFlags(cmd, &addr)
	cmd.Flags().IntVar(&top, "top", 20, "`NUMBER` of keys to list, by most differences; --json lists all")
	return cmd
}

func showDifferences(cmd *cobra.Command, d *server.Differences, top int) error {
	var agreed, differ uint64
	for i := range d.Policies {
		agreed += d.Policies[i].Agreed
		differ += d.Policies[i].OldDenied + d.Policies[i].DrosselDenied
	}
	show := func(out io.Writer, d *server.Differences) error { return printDifferences(out, d, top) }
	if err := output.Show(cmd, d, show); err != nil {
		return err
	}
	switch {
	case differ > 0:
		return &cli.ExitError{Code: cli.ExitNo}
	case agreed == 0:
		return cli.Unknown(errors.New("nothing was compared yet"))
	}
	return nil
}

func printDifferences(out io.Writer, d *server.Differences, top int) error {
	who := "the old service"
	if d.Answers == server.AnswersDrossel {
		who = "Drossel"
	}
	output.PrintWrapped(out, "Node %s gives Envoy the answers of %s.\n", d.Node, who)
	if len(d.Policies) > 0 {
		rows := output.NewTable(out)
		fmt.Fprintln(rows, "\nPOLICY\tAGREED\tOLD DENIED\tDROSSEL DENIED\tNOT COMPARED")
		for _, p := range d.Policies {
			fmt.Fprintf(rows, "%s\t%d\t%d\t%d\t%d\n",
				output.Printable(p.Policy), p.Agreed, p.OldDenied, p.DrosselDenied, p.NotCompared)
		}
		if err := rows.Flush(); err != nil {
			return err
		}
	}
	if err := printDifferingKeys(out, d.Policies, top); err != nil {
		return err
	}
	var missed []string
	for _, reason := range slices.Sorted(maps.Keys(d.NotCompared)) {
		if n := d.NotCompared[reason]; n > 0 {
			missed = append(missed, fmt.Sprintf("%s %d", reason, n))
		}
	}
	if len(missed) > 0 {
		output.PrintWrapped(out, "\nCalls that were not compared: %s.\n", strings.Join(missed, ", "))
	}
	return nil
}

// printDifferingKeys lists the keys with the most differences, across all policies.
func printDifferingKeys(out io.Writer, policies []beside.PolicyReport, top int) error {
	type row struct {
		policy string
		beside.KeyReport
	}
	var keys []row
	for _, p := range policies {
		for _, k := range p.Keys {
			keys = append(keys, row{p.Policy, k})
		}
	}
	slices.SortStableFunc(keys, func(a, b row) int { return cmp.Compare(b.Differs(), a.Differs()) })
	if keys = keys[:min(top, len(keys))]; len(keys) == 0 {
		return nil
	}
	rows := output.NewTable(out)
	fmt.Fprintln(rows, "\nPOLICY\tKEY\tOLD DENIED\tDROSSEL DENIED\tOLD LIMIT\tDROSSEL LIMIT")
	for _, k := range keys {
		fmt.Fprintf(rows, "%s\t%s\t%d\t%d\t%s\t%s\n", output.Printable(k.policy), output.Printable(k.Key),
			k.OldDenied, k.DrosselDenied,
			cmp.Or(output.Printable(k.OldLimit), "none"), cmp.Or(output.Printable(k.DrosselLimit), "none"))
	}
	return rows.Flush()
}
