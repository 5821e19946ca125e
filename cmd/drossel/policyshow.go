package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"

	"github.com/aymanbagabas/go-udiff"
	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/nodeapi"
)

// fetchPolicies fetches a policy revision from a node, or the policies in effect if number is 0.
func fetchPolicies(ctx context.Context, addr string, number uint64) (p nodeapi.PolicyResponse, err error) {
	path := "/v1/policies"
	if number > 0 {
		path += "?number=" + strconv.FormatUint(number, 10)
	}
	err = client{addr}.ask(ctx, http.MethodGet, path, nil, &p)
	return p, err
}

// policyTitle describes where the policies in p come from.
func policyTitle(p *nodeapi.PolicyResponse) string {
	switch {
	case p.Of != nil && p.Of.Withdrawn:
		return fmt.Sprintf("revision %v, withdrawn", p.Of)
	case p.Of != nil:
		return fmt.Sprintf("revision %v of %s, applied at %s", p.Of, p.Of.Name, p.Of.Node)
	case p.Policies == 0:
		return "no policies"
	}
	return fmt.Sprintf("%s %s", p.Source, p.Name)
}

func policyShowCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Aliases: []string{"show"},
		Use:     "get [REVISION]",
		Short:   "Print the policies in effect, or a revision",
		Long: `Prints the policy text to stdout. Its origin, and any error in the node's own policy
source, go to stderr.`,
		Example: `  drossel policy get > limits.yaml
  drossel policy get 3`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := numberOf(args)
			if err != nil {
				return err
			}
			p, err := fetchPolicies(cmd.Context(), addr, number)
			if err != nil {
				return err
			}
			notes := cmd.ErrOrStderr()
			fmt.Fprintf(notes, "%s: %s\n", p.Node, policyTitle(&p))
			if number == 0 && p.Overruled != "" {
				fmt.Fprintf(notes, "its own source, %s, is ignored until drossel policy withdraw\n", p.Overruled)
			}
			if number == 0 && p.Unknown != "" {
				fmt.Fprintf(notes, "some members cannot use them: %s: upgrade them\n", p.Unknown)
			}
			if number == 0 && p.Error != "" {
				fmt.Fprintf(notes, "its own source: %s\n", p.Error)
			}
			return printResult(cmd, p, "%s", p.Text)
		},
	}
	addExplicitJSON(cmd)
	addAddr(cmd, &addr)
	return cmd
}

func numberOf(args []string) (uint64, error) {
	if len(args) == 0 {
		return 0, nil
	}
	n, err := strconv.ParseUint(args[0], 10, 64)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%q is not a revision number: drossel policy history lists them", args[0])
	}
	return n, nil
}

func policyDiffCommand() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "diff FILE|REVISION [REVISION]",
		Short: "Compare a file or revision with the policies in effect",
		Long: `With two revisions, shows the changes from the first to the second.

Exit codes: 0 no difference, 1 they differ, 2 the node did not answer.`,
		Example: `  drossel policy diff limits.yaml
  drossel policy diff 3 4`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, to, err := diffSides(cmd, addr, args)
			if err != nil {
				return err
			}
			d := diffOf(from, to)
			if err := printResult(cmd, d, "%s", d.Diff); err != nil || !d.Changed {
				return err
			}
			return &cli.ExitError{Code: cli.ExitNo}
		},
	}
	addJSON(cmd)
	addAddr(cmd, &addr)
	return cmd
}

// A namedText is one side of a diff.
type namedText struct{ name, text string }

// policyDiff is a unified diff of two policy texts.
type policyDiff struct {
	From    string `json:"from"`
	To      string `json:"to"`
	Changed bool   `json:"changed"`
	Diff    string `json:"diff"`
}

func diffOf(from, to namedText) policyDiff {
	return policyDiff{from.name, to.name, from.text != to.text, udiff.Unified(from.name, to.name, from.text, to.text)}
}

// diffSides returns the two texts that the arguments of drossel policy diff select.
func diffSides(cmd *cobra.Command, addr string, args []string) (from, to namedText, err error) {
	of := func(number uint64) (namedText, error) {
		p, err := fetchPolicies(cmd.Context(), addr, number)
		return namedText{policyTitle(&p), p.Text}, err
	}
	first, err := numberOf(args[:1])
	// a file name, possibly mistyped
	if _, missing := os.Stat(args[0]); len(args) == 1 && (err != nil || missing == nil) {
		var text []byte
		if text, err = readText(args[0], cmd.InOrStdin()); err != nil {
			return from, to, err
		}
		if text, err = yamltext.Plain(text); err != nil {
			err = fmt.Errorf("%s:%w", args[0], err)
		} else {
			to = namedText{args[0], string(text)}
			from, err = of(0)
		}
		return from, to, err
	}
	if err != nil {
		return from, to, err
	}
	if len(args) == 1 {
		if from, err = of(0); err == nil {
			to, err = of(first)
		}
		return from, to, err
	}
	second, err := numberOf(args[1:])
	if err == nil {
		if from, err = of(first); err == nil {
			to, err = of(second)
		}
	}
	return from, to, err
}
