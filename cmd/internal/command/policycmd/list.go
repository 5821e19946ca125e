package policycmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
)

// listedPolicy is a row of drossel policy list. It has the names of the limits and tiers.
type listedPolicy struct {
	Name   string   `json:"name"`
	Key    []string `json:"key"`
	Limits []string `json:"limits"`
	Tiers  []string `json:"tiers"`
}

func policyListCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the policies in effect",
		Long: `Shows each policy's key attributes and the names of its limits and tiers. For their
definitions, run drossel policy get.`,
		Example: "  drossel policy list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			p, err := fetchPolicies(cmd.Context(), addr, 0)
			if err != nil {
				return err
			}
			rows := []listedPolicy{}
			if p.Policies > 0 {
				if p.Text == "" {
					return cli.Unknown(fmt.Errorf("the policies of %s are defined in Go code, and cannot be listed",
						p.Node))
				}
				set, err := policy.Parse(p.Name, []byte(p.Text))
				if err != nil {
					return cli.Unknown(fmt.Errorf("cannot parse the node's policies; use its version of drossel: %w", err))
				}
				rows = listPolicies(set)
			}
			if output.WantsJSON(cmd) || len(rows) == 0 {
				return output.PrintResult(cmd, rows, "no policies found\n")
			}
			t := output.NewTable(output.TableWriter(cmd))
			fmt.Fprintln(t, "NAME\tKEY\tLIMITS\tTIERS")
			list := func(names []string) string { return output.Dash(strings.Join(names, ", ")) }
			for _, r := range rows {
				fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", r.Name, list(r.Key), list(r.Limits), list(r.Tiers))
			}
			return t.Flush()
		},
	}
	remote.AddQueryFlags(cmd, &addr)
	return cmd
}

func listPolicies(set *policy.Set) (rows []listedPolicy) {
	for _, p := range set.Definition().Policies {
		row := listedPolicy{Name: p.Name, Key: append([]string{}, p.Key...), Limits: []string{}}
		for _, l := range p.Limits {
			row.Limits = append(row.Limits, l.Name)
		}
		row.Tiers = append([]string{}, slices.Sorted(maps.Keys(p.Tiers))...)
		rows = append(rows, row)
	}
	return rows
}
