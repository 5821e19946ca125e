package policycmd

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"

	"github.com/aymanbagabas/go-udiff"
	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy/yamltext"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
)

// fetchPolicies fetches a policy revision from a node, or the policies in effect if number is 0.
func fetchPolicies(ctx context.Context, addr string, number uint64) (p api.PolicyResponse, err error) {
	path := "/v1/policies"
	if number > 0 {
		path += "?number=" + strconv.FormatUint(number, 10)
	}
	err = remote.Client{Addr: addr}.Ask(ctx, http.MethodGet, path, nil, &p)
	return p, err
}

// policyTitle describes where the policies in p come from.
func policyTitle(p *api.PolicyResponse) string {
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
		Use:   "get [REVISION]",
		Short: "Print the policies in effect, or a revision",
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
			return output.PrintResult(cmd, p, "%s", p.Text)
		},
	}
	output.AddExplicitJSONFlag(cmd)
	remote.AddAddrFlags(cmd, &addr)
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
		Use:   "diff FILE|REVISION [FILE|REVISION]",
		Short: "Compare policies, and report what an edit would detach",
		Long: `Compares the policies in effect with a file or revision, or the first argument with the
second. Edits that detach usage, overrides, balances, tiers or billing are reported on
stderr, each with its line and its remedy. Two files need no node: use that in CI.

Exit codes for two files: 0 the edit is harmless, 1 it detaches something or a file is
invalid, 2 a file is unreadable. Otherwise: 0 no difference, 1 they differ, 2 the node
did not answer.`,
		Example: `  drossel policy diff limits.yaml
  drossel policy diff 3 4
  git show main:limits.yaml | drossel policy diff - limits.yaml`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, to, err := diffSides(cmd, addr, args)
			if err != nil {
				return err
			}
			d, invalid := diffOf(from, to)
			fails := d.Changed
			if len(args) == 2 && !isRevision(args[0]) && !isRevision(args[1]) {
				if from.text == "" { // the command that should supply it may have failed
					return fmt.Errorf("%s is empty: give the previous policies", from.name)
				}
				if invalid != nil {
					return invalid
				}
				fails = len(d.Losses) > 0
			}
			defer d.print(cmd)
			if err := output.PrintResult(cmd, d, "%s", d.Diff); err != nil || !fails {
				return err
			}
			return &cli.ExitError{Code: cli.ExitNo}
		},
	}
	output.AddJSONFlag(cmd)
	remote.AddAddrFlags(cmd, &addr)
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
	editReport
}

// diffOf compares two texts. If one is invalid, it returns the error and a diff without losses.
func diffOf(from, to namedText) (policyDiff, error) {
	report, err := reportOn(from, to)
	diff := udiff.Unified(from.name, to.name, from.text, to.text)
	return policyDiff{from.name, to.name, from.text != to.text, diff, report}, err
}

func isRevision(arg string) bool {
	_, err := numberOf([]string{arg})
	return err == nil
}

// diffSides returns the two texts that the arguments of drossel policy diff select.
func diffSides(cmd *cobra.Command, addr string, args []string) (from, to namedText, err error) {
	fetch := func(number uint64) (namedText, error) {
		p, err := fetchPolicies(cmd.Context(), addr, number)
		return namedText{policyTitle(&p), p.Text}, err
	}
	side := func(arg string) (namedText, error) {
		number, notNumber := numberOf([]string{arg})
		_, missing := os.Stat(arg)
		isFile := arg == "-" || missing == nil
		if notNumber == nil && (len(args) == 2 || !isFile) {
			return fetch(number)
		}
		if !isFile && slices.ContainsFunc(args, isRevision) {
			return namedText{}, notNumber
		}
		text, err := readText(arg, cmd.InOrStdin())
		if err != nil {
			return namedText{}, err
		}
		if text, err = yamltext.Plain(text); err != nil {
			return namedText{}, fmt.Errorf("%s:%w", arg, err)
		}
		return namedText{arg, string(text)}, nil
	}
	if to, err = side(args[len(args)-1]); err != nil {
		return from, to, err
	}
	if len(args) == 1 {
		from, err = fetch(0)
	} else {
		from, err = side(args[0])
	}
	return from, to, err
}
