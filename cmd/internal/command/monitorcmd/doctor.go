package monitorcmd

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/cmd/internal/doctor"
	"github.com/drossel-dev/drossel/cmd/internal/english"
	"github.com/drossel-dev/drossel/cmd/internal/server"
	"github.com/drossel-dev/drossel/node/overview"
)

// Doctor returns the command "drossel doctor".
func Doctor() *cobra.Command {
	var addr string
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose problems in a cluster",
		Long: `Examines all members, their listeners, sinks and Redis, and prints each policy's recent
requests, denials and keys, and what each limit and model has charged. Each finding
comes with a fix, and has a level:

  problem   something is broken now
  warning   something will break, or would at the next failure
  note      unusual, but possibly intended

If a node does not start or join, run drossel doctor serve on its machine.

Exit codes: 0 no problems or warnings, 1 at least one, 2 the node could not tell.`,
		Example: `  drossel doctor --addr 10.0.0.7:7080
  drossel doctor serve --config /etc/drossel/drossel.yaml`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var r doctor.Report
			const path = "/v1/doctor?policies=true&charges=true"
			client := remote.Client{Addr: addr}
			if err := client.AskWithin(cmd.Context(), remote.SlowTimeout, http.MethodGet, path, nil, &r); err != nil {
				return cli.Unknown(fmt.Errorf("%w\nIf a node does not start or join, "+
					"run drossel doctor serve with its settings on its machine", err))
			}
			if r.Summary == "" {
				return cli.Unknown(fmt.Errorf("unexpected response from %s: is it the --http address of a node?", addr))
			}
			return showFindings(cmd, r, policyLines(r)+chargeLines(r))
		},
	}
	remote.AddAddrFlags(cmd, &addr)
	cmd.Flags().Bool("json", false, "print as JSON")
	cmd.AddCommand(doctorServeCommand())
	return cmd
}

func doctorServeCommand() *cobra.Command {
	var opts server.Options
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Diagnose why a node on this machine cannot start or join",
		Long: `Takes the flags, --config file and environment of drossel serve, and tests them: it
reads policies and certificates, briefly binds the ports, writes to the directories, and
contacts Redis, the seeds and their members. It does not start a node or join the
cluster. Run it as the node's user.

Exit codes: 0 no problems or warnings, 1 at least one, 2 the --config file is
unreadable.`,
		Example: "  sudo -u drossel drossel doctor serve --config /etc/drossel/drossel.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			m := opts.Examine(cmd.Context())
			if err := cmd.Context().Err(); err != nil { // an interrupted probe is not a finding
				return cli.Unknown(err)
			}
			return showFindings(cmd, doctor.OfMachine(m), "")
		},
	}
	opts.AddFlags(cmd)
	cmd.Flags().Bool("json", false, "print as JSON")
	return cmd
}

// showFindings prints a report, and returns its exit code. appendix follows the text form.
func showFindings(cmd *cobra.Command, r doctor.Report, appendix string) error {
	err := output.ShowText(cmd, r, findingsText(r)+appendix)
	switch {
	case err != nil:
		return cli.Unknown(err)
	case !r.Well:
		return &cli.ExitError{Code: cli.ExitNo}
	}
	return nil
}

// findingsText formats a report. It does not wrap lines, so that paths and errors can be copied and
// searched for.
func findingsText(r doctor.Report) string {
	var text strings.Builder
	line := func(s string) { text.WriteString(output.Printable(strings.ReplaceAll(s, "\n", "; ")) + "\n") }
	line(r.Summary)
	for _, f := range r.Findings {
		head := fmt.Sprintf("%s: %s", f.Level, f.Check)
		if len(f.Nodes) > 0 {
			head += ", at " + doctor.Names(f.Nodes)
		}
		line("")
		line(head)
		line("  " + f.Fact)
		line("  " + f.Remedy)
	}
	return text.String()
}

// exactKeys is the number of keys up to which their count is not shown as an estimate.
const exactKeys = 10

// policyLines formats what each policy has done, one line for each.
func policyLines(r doctor.Report) string {
	if len(r.Policies) == 0 {
		return ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "\nRequests in the last %v:\n", time.Duration(r.PeriodSeconds)*time.Second)
	t := output.NewTable(output.WideWriter{Writer: &text})
	fmt.Fprintln(t, "POLICY\tMATCHED\tDENIED\tKEYS\tLIMITS")
	for _, p := range r.Policies {
		keys := english.Number(int64(p.Keys))
		if p.Keys > exactKeys {
			keys = "~" + keys
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s%s\n", output.Printable(p.Policy), english.Number(int64(p.Matched)),
			english.Number(int64(p.Denied)), keys, output.Printable(output.Dash(p.Limits)), unenforcedCounts(&p))
	}
	_ = t.Flush() // a strings.Builder does not fail
	return text.String()
}

// unenforcedCounts lists the matching requests to which the limits did not apply as usual.
func unenforcedCounts(p *overview.PolicyActivity) string {
	var all []string
	add := func(n uint64, what string) {
		if n > 0 {
			all = append(all, english.Number(int64(n))+" "+what)
		}
	}
	add(p.WouldDeny, "would be denied")
	add(p.Unlimited, "unlimited")
	add(p.MissingKey, "without a key")
	add(p.CheckOnly, "consumed nothing")
	add(p.Overridden, "under overrides")
	add(p.Refunds, "refunded")
	add(p.Degraded, "by fallbacks")
	if all == nil {
		return ""
	}
	return " (" + strings.Join(all, ", ") + ")"
}

// chargeLines formats what each limit has charged, and what each model has cost.
func chargeLines(r doctor.Report) string {
	var text strings.Builder
	if len(r.Limits) > 0 {
		text.WriteString("\nCharged in that time:\n")
		t := output.NewTable(output.WideWriter{Writer: &text})
		fmt.Fprintln(t, "LIMIT\tCHARGED\tUNIT\tDENIED")
		for _, l := range r.Limits {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\n",
				output.Printable(l.Policy+"/"+l.Limit), l.Charged, output.Printable(l.Unit),
				english.Number(int64(l.Denied)))
		}
		_ = t.Flush() // a strings.Builder does not fail
	}
	if len(r.Models) > 0 {
		text.WriteString("\n")
		t := output.NewTable(output.WideWriter{Writer: &text})
		fmt.Fprintln(t, "MODEL\tPRICED BY\tCALLS\tINPUT\tCACHED\tOUTPUT\tPRICE")
		for _, m := range r.Models {
			if m.Guessed {
				m.Entry += " (guessed)"
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
				output.Printable(output.Dash(m.Model)), output.Printable(m.Entry), english.Number(m.Calls),
				english.Number(m.InputTokens), english.Number(m.CachedTokens), english.Number(m.OutputTokens), m.Price)
		}
		_ = t.Flush() // likewise
	}
	return text.String()
}
