package policycmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cases"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/node/review"
)

func policyTestCommand() *cobra.Command {
	var verbose bool
	cmd := &cobra.Command{
		Use:   "test FILE...",
		Short: "Run policy test cases in virtual time",
		Long: `Runs the cases in YAML files (- reads stdin) against the policies that they name, and
prints the steps that fail. Each case starts with full limits, on an in-process node
with a virtual clock, so a month takes no time.

  policies: limits.yaml              # relative to this file
  start: 2026-03-01T00:00:00Z        # optional
  cases:
    - name: a free user gets five a second
      attributes: {user: ann, tier: free, route: /v1/things}
      steps:
        - {times: 5, expect: {allowed: true}}
        - {expect: {allowed: false, limit: api, retry_after: 200ms}}
        - {at: 1s, times: 8, expect: {allowed: 5, remaining: 0}}

A step has these fields:

  at       time since the start, or an instant (default: that of the previous step)
  policy, key, attributes, cost, costs
           the request; a cost of 0 only peeks
  times    number of requests, sent at once, or spaced by the field every
  expect   allowed (true, false, or a number of requests); and for the last request
           policy, limit, remaining, retry_after, reset_after, wait, never, overage,
           shadow_denied and decided_by; or refused, with a part of the error

Exit codes: 0 all passed, 1 a step failed or a file is invalid, 2 a file is unreadable.`,
		Example: "  drossel policy test limits_test.yaml",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var report cases.Report
			var unread []error
			for _, name := range args {
				if err := runCases(cmd, name, &report); err != nil {
					unread = append(unread, err)
				}
			}
			print := func() error { return report.WriteText(cmd.OutOrStdout(), verbose) }
			if output.WantsJSON(cmd) {
				print = func() error { return report.WriteJSON(cmd.OutOrStdout()) }
			}
			if err := print(); err != nil {
				return err
			}
			if _, _, failed := report.Counts(); failed > 0 || len(report.Problems) > 0 {
				return &cli.ExitError{Code: cli.ExitNo, Err: errors.Join(unread...)}
			}
			return errors.Join(unread...)
		},
	}
	cmd.Flags().BoolVar(&verbose, "verbose", false, "also print the steps that pass")
	cmd.Flags().Bool("json", false, "print the result as JSON, with all steps")
	return cmd
}

// runCases runs the cases of one file and adds the results to report. It returns an error if a file
// is unreadable or the cases cannot run.
func runCases(cmd *cobra.Command, name string, report *cases.Report) error {
	text, err := readText(name, cmd.InOrStdin())
	if err != nil {
		return err
	}
	f, err := cases.Parse(name, text)
	var bad *cases.ParseError
	if errors.As(err, &bad) {
		report.Problems = append(report.Problems, bad.Problems...)
		return nil
	}
	if err != nil {
		return err
	}
	if text, err = readFile(f.PoliciesFile()); err != nil {
		return cli.Unknown(fmt.Errorf("%s:%d:%d: policies: %w", name, f.At.Line, f.At.Column, err))
	}
	set, err := review.Parse(f.PoliciesFile(), text)
	var invalid *policy.ParseError
	if errors.As(err, &invalid) {
		report.Problems = append(report.Problems, invalid.Problems...)
		return nil
	}
	if err != nil {
		return err
	}
	outcome, err := cases.Run(cmd.Context(), set, f)
	report.Files = append(report.Files, outcome)
	if err != nil {
		return cli.Unknown(err)
	}
	return nil
}
