package usagecmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/node/meter"
)

// Meter returns the command "drossel meter".
func Meter() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "meter",
		Short:   "Work with usage events",
		Long:    "Nodes write usage events for policies with \"usage: true\". They also keep daily totals.",
		Example: "  drossel meter verify data",
	}
	cmd.AddCommand(meterExportCommand(), meterReportCommand(), meterVerifyCommand())
	return cmd
}

func meterVerifyCommand() *cobra.Command {
	var from, until string
	cmd := &cobra.Command{
		Use:   "verify PATH...",
		Short: "Total usage events by customer, and find duplicates and gaps",
		Long: `Reads events, one per line, from the files of all nodes in any order. PATH is a file,
which may be compressed, a directory, a pattern, or - for stdin. If you name all usage files
of a directory but the compressed ones, those are read too. Duplicates are counted once.
Missing events, and usage that a node reported as lost, are listed below the totals.

Exit codes: 0 the totals are complete, 1 events are missing, lost or changed, 2 a file
is unreadable.`,
		Example:     "  drossel meter verify data --from 2026-11-01 --until 2026-12-01",
		Args:        cobra.MinimumNArgs(1),
		Annotations: map[string]string{cli.ExitIsDecision: ""},
		RunE: func(cmd *cobra.Command, paths []string) error {
			var v meter.Verifier
			if err := errors.Join(parseTimeFlag("from", from, &v.From), parseTimeFlag("until", until, &v.Until)); err != nil {
				return err
			}
			files, err := eventFiles(cmd, paths)
			if err != nil {
				return err
			}
			if len(files) == 0 {
				return errors.New("nothing to verify: name a data directory, or the files of --usage-sink")
			}
			for _, name := range files {
				if err := readEvents(name, cmd.InOrStdin(), func(e meter.Event, _ []byte) error { return v.Add(e) }); err != nil {
					return err
				}
			}
			r := v.Report()
			if err := printReport(cmd.OutOrStdout(), &r, output.WantsJSON(cmd)); err != nil {
				return err
			}
			if err := strandedIn(paths); err != nil {
				fmt.Fprintln(cmd.ErrOrStderr(), "drossel:", err)
			} else if r.IsWhole() {
				return nil
			}
			return &cli.ExitError{Code: cli.ExitNo}
		},
	}
	cmd.Flags().StringVar(&from, "from", "",
		"count only events from this `TIME` on: 2026-11-01 (UTC), or 2026-11-01T00:00:00+01:00")
	cmd.Flags().StringVar(&until, "until", "", "count only events before this `TIME`")
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

// parseTimeFlag parses the value of a flag as a date or a time. An empty value is the zero time.
func parseTimeFlag(flag, text string, into *time.Time) (err error) {
	for _, layout := range []string{time.DateOnly, time.RFC3339} {
		if *into, err = time.Parse(layout, text); err == nil || text == "" {
			return nil
		}
	}
	return fmt.Errorf("--%s is %q, want a date such as 2026-11-01, or a time such as 2026-11-01T00:00:00+01:00", flag, text)
}

func printReport(out io.Writer, r *meter.Report, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(r)
	}
	t := output.NewTable(output.WideWriter{Writer: out}) // a bill must not lose the middle of a name or number
	fmt.Fprintln(t, "CUSTOMER\tPOLICY\tUNIT\tTOTAL\tESTIMATED\tOVERAGE")
	for _, s := range r.Totals {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n",
			output.Printable(s.Subject), output.Printable(s.Policy), output.Printable(s.Unit), s.Value, s.Estimated,
			s.Overage)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	text := fmt.Appendf(nil, "\nevents: %d; duplicates ignored: %d\n", r.Events, r.Repeats)
	for _, id := range r.Conflicts {
		text = fmt.Appendf(text, "changed: two events have the ID %s, and the first is counted\n", id)
	}
	for _, what := range r.Missing {
		text = fmt.Appendf(text, "missing: %s\n", what)
	}
	for _, e := range r.Gaps {
		text = fmt.Appendf(text, "lost: at most %s %s of policy %s, between %s and %s\n",
			output.Printable(e.Data.AtMost), output.Printable(e.Data.Unit), output.Printable(e.Data.Policy),
			e.Time.Format(time.RFC3339), e.Data.Until.Format(time.RFC3339))
	}
	_, err := out.Write(text)
	return err
}
