package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/monitorcmd"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/demo"
	"github.com/drossel-dev/drossel/cmd/internal/english"
)

func demoCommand() *cobra.Command {
	var duration time.Duration
	var asJSON, verbose bool
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run three nodes under load, kill one, and check the limits",
		Long: `Starts three real nodes in this process, on free loopback ports, and sends them more
requests than the limits allow. Halfway through, it kills the node that owns the busiest
key. At the end it compares what was admitted with the limits.

Exit codes: 0 the limits held, 1 requests were over-admitted or got no answer.`,
		Example: `  drossel demo
  drossel demo --duration 20s --verbose`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			p := output.NewProgress(os.Stderr)
			r, err := demo.Run(cmd.Context(), demo.Options{Duration: duration, Progress: func(now demo.Progress) {
				p.Show("%4.1f s: %d nodes, %d checks, %d admitted",
					now.Elapsed.Seconds(), now.Nodes, now.Checks, now.Admitted)
			}})
			p.End()
			if errors.Is(err, demo.ErrDuration) {
				return fmt.Errorf("--duration: %w", err)
			}
			if err != nil {
				return cli.Unknown(err)
			}
			if asJSON {
				err = json.NewEncoder(cmd.OutOrStdout()).Encode(r)
			} else {
				err = printSummary(cmd.OutOrStdout(), r)
				if err == nil && verbose {
					err = printDemoTable(cmd.OutOrStdout(), r)
				}
			}
			if err == nil && !r.Kept() {
				err = errors.New("the demo failed: requests were over-admitted, or checks got no answer")
			}
			return err
		},
	}
	cmd.Flags().DurationVar(&duration, "duration", 6*time.Second, "how long to send requests")
	cmd.Flags().BoolVar(&verbose, "verbose", false, "also print a table of all measurements")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	return cmd
}

// printSummary describes the run and its result in prose.
func printSummary(out io.Writer, r *demo.Report) error {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("Started %d nodes that share their rate limits, without a central store.", r.Nodes)
	line("Limited %d customers to %s each, and one busy customer to %s.", demo.Keys,
		policy.FormatRate(demo.Limit), policy.FormatRate(demo.HotLimit))
	line("Sent %s requests in %.1f s, spread over all nodes.", english.Number(r.Checks), r.Seconds)
	line("Halfway through, killed node %s, which was counting for %d of these customers.", r.Killed, r.Lost)
	line("The other nodes took over from their replicas after %s, and kept answering meanwhile.",
		output.FormatSeconds(r.OwnerlessSecs))
	line("")
	line("Admitted:       %s requests; the limits allow %s", english.Number(r.Admitted),
		english.Number(r.Bound-r.AllowanceCrash-r.AllowanceRule))
	line("Crash margin:   %s requests briefly exceeded a limit; a crash may cause up to %s",
		english.Number(r.AllowanceUsed), english.Number(r.AllowanceCrash+r.AllowanceRule))
	line("Over-admitted:  %s beyond that margin", english.Number(r.OverAdmitted))
	line("Unanswered:     %s", english.Number(r.Errors))
	line("Latency:        %s median, %s at the 99th percentile", micros(r.P50), micros(r.P99))
	if r.FirstError != "" {
		line("First error:    %s", r.FirstError)
	}
	if r.Disturbed > 0 {
		line("This machine was too slow for the heartbeats: a running node was presumed dead %s.",
			english.Count(int(r.Disturbed), "time", "times"))
	}
	_, err := io.WriteString(out, b.String())
	return err
}

func printDemoTable(out io.Writer, r *demo.Report) error {
	fmt.Fprintf(out, "\n%d keys of %s, and a hot key of %s\n\n", demo.Keys, limitText(demo.Limit), limitText(demo.HotLimit))
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', tabwriter.AlignRight)
	row := func(name string, of func(*demo.Sums) any) {
		fmt.Fprintf(w, "%s\t%v\t%v\t\n", name, of(&r.Others), of(&r.Hot))
	}
	fmt.Fprintf(w, "\t%d keys\thot key\t\n", demo.Keys)
	row("checks", func(s *demo.Sums) any { return s.Checks })
	row("admitted", func(s *demo.Sums) any { return s.Admitted })
	row("bound", func(s *demo.Sums) any { return s.Bound })
	row("over-admitted", func(s *demo.Sums) any { return s.OverAdmitted })
	row("margin for the crash", func(s *demo.Sums) any { return s.AllowanceCrash })
	row("admitted by fallback", func(s *demo.Sums) any { return s.AllowanceRule })
	row("margin used", func(s *demo.Sums) any { return s.AllowanceUsed })
	row("degraded", func(s *demo.Sums) any { return s.Decided.Rule })
	row("decided locally", func(s *demo.Sums) any { return fmt.Sprintf("%.1f %%", 100*s.LocalShare) })
	row("by the owner", func(s *demo.Sums) any { return s.Decided.Own })
	row("by lease", func(s *demo.Sums) any { return s.Decided.Lease })
	row("by deny lease", func(s *demo.Sums) any { return s.Decided.DenyLease })
	row("decided one hop away", func(s *demo.Sums) any { return s.Decided.Forwarded })
	row("p50", func(s *demo.Sums) any { return micros(s.P50) })
	row("p99", func(s *demo.Sums) any { return micros(s.P99) })
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, `
Near the end, %d of the hot key's %d leasable tokens were leased: %s.
The nodes sent %d lease messages, %.2f per admitted check, in batches.
The bound is burst + rate x time for each key, including leases, plus a margin: what the
killed node may have admitted since it last replicated (about 0.1 s), and what fallbacks
admitted. The margin counts as used where a key got more than burst + rate x time in any
interval.
`,
		r.HotLeases.Out, r.HotLeases.Lendable, cmp.Or(monitorcmd.FormatHolders(&r.HotLeases), "no holders"),
		r.LeaseMessages, float64(r.LeaseMessages)/float64(max(r.Admitted, 1)))
	return err
}

func limitText(l bucket.Limit) string {
	return fmt.Sprintf("%s burst %d", policy.FormatRate(l), l.Burst)
}

func micros(seconds float64) string {
	if us := seconds * 1e6; us < 10 {
		return fmt.Sprintf("%.1f µs", us)
	}
	return fmt.Sprintf("%.0f µs", seconds*1e6)
}
