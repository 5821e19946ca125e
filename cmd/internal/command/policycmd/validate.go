package policycmd

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/versions"
	"github.com/drossel-dev/drossel/cmd/internal/english"
	"github.com/drossel-dev/drossel/node/review"
)

func policyValidateCommand() *cobra.Command {
	var version, previous string
	cmd := &cobra.Command{
		Use:   "validate FILE...",
		Short: "Check policy files for errors",
		Long: `Parses the files as a node would (- reads stdin), and reports every error with its line
and column. A line that has no effect, or two plausible meanings, is an error too. For a
valid file, it prints a summary. What is unusual but may be intended is a warning on
stderr, and does not affect the exit code. With --json, prints one object per file.

Use --for before an upgrade or a rollback, to find fields that an older version does not
support.

With --previous, an edit that a node may refuse is an error too: one that needs formerly,
discard or a usage name if some key has the state in question. It asks no node.

Exit codes: 0 all files are valid, 1 one is invalid or unsupported, 2 one is unreadable.`,
		Example: `  drossel policy validate limits.yaml
  drossel policy validate --for "$(./drossel-old version)" limits.yaml`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			level := 0
			if cmd.Flags().Changed("for") {
				var err error
				if level, err = versions.LevelFor(version); err != nil {
					return err
				}
			}
			before, err := readPrevious(cmd, previous)
			if err != nil {
				return err
			}
			var unread []error
			invalid := false
			for _, name := range args {
				text, err := readText(name, cmd.InOrStdin())
				if err != nil {
					unread = append(unread, err)
					continue
				}
				v, err := validate(name, text, level, before)
				if err == nil {
					err = v.print(cmd)
				}
				if err != nil {
					return err
				}
				invalid = invalid || !v.Valid
			}
			if invalid { // an invalid file takes precedence over an unreadable one
				return &cli.ExitError{Code: cli.ExitNo, Err: errors.Join(unread...)}
			}
			return errors.Join(unread...)
		},
	}
	cmd.Flags().StringVar(&version, "for", "",
		"also require support by an older `VERSION`: the output of its drossel version, its policy language "+
			"level, or its release, such as 0.9")
	cmd.Flags().StringVar(&previous, "previous", "", "also require that the edit of this older `FILE` detaches no state")
	output.AddJSONFlag(cmd)
	return cmd
}

// readPrevious returns the policies in the named file, or nil for "". An invalid file has never been in
// effect, and must not keep its correction out, so it yields nil too.
func readPrevious(cmd *cobra.Command, name string) (*policy.Set, error) {
	if name == "" {
		return nil, nil
	}
	text, err := readText(name, cmd.InOrStdin())
	if err != nil {
		return nil, err
	}
	set, err := policy.Parse(name, text)
	if err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s is invalid, so the edit is not checked\n", name)
	}
	return set, nil
}

// validation is the result for one file.
type validation struct {
	File     string    `json:"file"`
	Valid    bool      `json:"valid"`
	Errors   []problem `json:"errors"`
	Warnings []problem `json:"warnings"`

	summary string // the lines of text before the errors
}

// problem is policy.Problem with the field names of our JSON output.
type problem struct {
	File   string `json:"-"`
	Line   int    `json:"line"`
	Column int    `json:"column"`
	Text   string `json:"message"`
}

func problemsOf(all []policy.Problem) []problem {
	converted := make([]problem, len(all))
	for i, p := range all {
		converted[i] = problem(p)
	}
	return converted
}

// validate checks the policies in text. If level is not 0, that language level must support them. They
// replace before, which may be nil.
func validate(name string, text []byte, level int, before *policy.Set) (*validation, error) {
	set, err := policy.Parse(name, text)
	if bad, ok := errors.AsType[*policy.ParseError](err); ok {
		return &validation{File: name, Errors: problemsOf(bad.Problems), Warnings: []problem{}}, nil
	} else if err != nil {
		return nil, err
	}
	report := review.File(name, set)
	v := &validation{File: name, Errors: problemsOf(report.Errors), Warnings: problemsOf(report.Warnings)}
	for _, l := range review.Guarded(name, before, set, true) {
		if entry := l.Discard(); entry != "" {
			l.Text += fmt.Sprintf("; to give that up, add %q to discard at the top level", entry)
		}
		v.Errors = append(v.Errors, problem(l.Problem))
	}
	if v.Valid = len(v.Errors) == 0; !v.Valid {
		return v, nil
	}
	v.summary = fmt.Sprintf("%s: %s\n", name, countPolicies(set))
	if level > 0 {
		v.Errors = problemsOf(unsupportedAt(level, name, set))
		if v.Valid = len(v.Errors) == 0; v.Valid {
			v.summary += fmt.Sprintf("%s: works with %s %d\n", name, versions.LevelLabel, level)
		}
	}
	return v, nil
}

func (v *validation) print(cmd *cobra.Command) error {
	if output.WantsJSON(cmd) {
		return output.PrintJSON(cmd.OutOrStdout(), v)
	}
	for _, p := range v.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", policy.Problem(p))
	}
	text := []byte(v.summary)
	for _, p := range v.Errors {
		text = fmt.Appendln(text, policy.Problem(p))
	}
	_, err := cmd.OutOrStdout().Write(text)
	return err
}

// printWarnings prints the likely mistakes in a valid set of policies.
func printWarnings(out io.Writer, name string, set *policy.Set) error {
	for _, p := range review.File(name, set).Warnings {
		if _, err := fmt.Fprintln(out, "warning:", p); err != nil {
			return err
		}
	}
	return nil
}

// policyCounts holds the number of definitions in a policy set.
type policyCounts struct {
	Policies int
	// Limits includes the limits of tiers and overrides.
	Limits           int
	Tiers, Overrides int
}

// countPolicies counts the definitions in set.
func countPolicies(set *policy.Set) (c policyCounts) {
	for _, p := range set.Definition().Policies {
		c.Policies++
		c.Tiers += len(p.Tiers)
		c.Overrides += len(p.Overrides)
		c.Limits += len(p.Limits)
		for _, plans := range []map[string]policy.Plan{p.Tiers, p.Overrides} {
			for _, plan := range plans {
				c.Limits += len(plan.Limits)
			}
		}
	}
	return c
}

// String returns a summary such as "2 policies, 5 limits, 3 tiers, 1 override".
func (c policyCounts) String() string {
	return strings.Join([]string{
		english.Count(c.Policies, "policy", "policies"), english.Count(c.Limits, "limit", "limits"),
		english.Count(c.Tiers, "tier", "tiers"), english.Count(c.Overrides, "override", "overrides"),
	}, ", ")
}

// unsupportedAt returns a problem for each field of set that the language level lacks.
func unsupportedAt(level int, name string, set *policy.Set) (problems []policy.Problem) {
	for _, w := range set.WordsAfter(level) {
		text := fmt.Sprintf("%s is not supported before %s %d", w.Text, versions.LevelLabel, w.Level)
		problems = append(problems, policy.Problem{File: name, Line: w.Line, Column: w.Column, Text: text})
	}
	return problems
}
