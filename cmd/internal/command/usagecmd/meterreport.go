package usagecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node/overview"
)

func meterReportCommand() *cobra.Command {
	var addr string
	var by []string
	var asCSV, unusual bool
	cmd := &cobra.Command{
		Use:   "report POLICY",
		Short: "Show usage by customer, day and model",
		Long: `Sums the usage history of all nodes for a policy with "usage: true". Usage appears about
a minute after the request. Days are in UTC.

--unusual lists the customers who have used over five times as much, yesterday or today,
as on a busy day of their last active weeks. It omits new and tiny customers.

Exit codes: 0 the totals are complete, 1 they are partial, 2 no report.`,
		Example: `  drossel meter report chat --subject acme --by day,model
  drossel meter report chat --from 2027-01-01 --until 2027-02-01 --csv
  drossel meter report chat --unusual`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{cli.ExitIsDecision: ""},
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{"policy": args, "by": {strings.Join(by, ",")}}
			if unusual {
				query = url.Values{"policy": args, "unusual": {"true"}}
			}
			for _, name := range []string{"from", "until", "subject"} {
				if flag := cmd.Flag(name); flag.Changed {
					query.Set(name, flag.Value.String())
				}
			}
			r, err := fetchHistory(cmd.Context(), remote.Client{Addr: addr}, query)
			switch out := cmd.OutOrStdout(); {
			case err != nil:
				return cli.Unknown(err)
			case output.WantsJSON(cmd):
				err = json.NewEncoder(out).Encode(r)
			case unusual:
				err = printUnusual(out, &r, asCSV)
			case asCSV:
				err = printHistoryCSV(out, &r, by)
			default:
				err = PrintHistory(out, &r, by)
			}
			if err != nil || r.Complete {
				return err
			}
			PrintHistoryGaps(cmd.ErrOrStderr(), &r)
			return &cli.ExitError{Code: cli.ExitNo}
		},
	}
	remote.AddAddrFlags(cmd, &addr)
	flags := cmd.Flags()
	flags.String("from", "", "first `DATE`, such as 2027-01-01 (default: the start of this month)")
	flags.String("until", "", "`DATE` after the last day (default: the start of next month)")
	flags.String("subject", "", "report only this `CUSTOMER`")
	flags.StringSliceVar(&by, "by", []string{"subject"}, "`COLUMNS` to group by: day, subject, model")
	flags.Bool("json", false, "print as JSON")
	flags.BoolVar(&asCSV, "csv", false, "print as CSV, without the total")
	flags.BoolVar(&unusual, "unusual", false, "list the customers who are far above their own recent days")
	cmd.MarkFlagsMutuallyExclusive("unusual", "by")
	cmd.MarkFlagsMutuallyExclusive("json", "csv")
	return cmd
}

// fetchHistory requests a report, which may exceed remote.MaxResponseBytes.
func fetchHistory(ctx context.Context, c remote.Client, query url.Values) (r overview.UsageHistory, err error) {
	ctx, cancel := context.WithTimeout(ctx, remote.SlowTimeout)
	defer cancel()
	res, err := c.Send(ctx, http.MethodGet, "/v1/usage/history?"+query.Encode(), nil)
	if err != nil {
		return r, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(res.Body, remote.MaxResponseBytes)) // the status is reported in any case
		return r, remote.ResponseError(c.Addr, res.StatusCode, text)
	}
	err = json.NewDecoder(io.LimitReader(res.Body, 16*remote.MaxResponseBytes)).Decode(&r)
	if err == nil && r.Policy == "" {
		err = errors.New("the response is not a report: check --addr")
	}
	return r, err
}

// historyCells returns the header, the rows and the total of a report. escape is applied to all but numbers.
func historyCells(r *overview.UsageHistory, by []string, escape func(string) string) [][]string {
	rank := map[string]int{policy.Requests: -1, policy.Price: 1}
	units := slices.SortedFunc(maps.Keys(r.Total), func(a, b string) int { return cmp.Or(rank[a]-rank[b], cmp.Compare(a, b)) })
	withAmounts := func(cells []string, usage map[string]string) []string {
		for _, unit := range units {
			cells = append(cells, output.Printable(cmp.Or(usage[unit], "0")))
		}
		return cells
	}
	lines := make([][]string, 1, len(r.Rows)+2)
	for _, name := range slices.Concat(by, units) {
		lines[0] = append(lines[0], escape(name))
	}
	for _, row := range r.Rows {
		var cells []string
		for _, name := range by {
			cells = append(cells, escape(map[string]string{"day": row.Day, "subject": row.Subject, "model": row.Model}[name]))
		}
		lines = append(lines, withAmounts(cells, row.Usage))
	}
	total := make([]string, len(by))
	total[0] = "total"
	return append(lines, withAmounts(total, r.Total))
}

// PrintHistory prints a usage report as a table. by names the fields that its rows are grouped by.
func PrintHistory(out io.Writer, r *overview.UsageHistory, by []string) error {
	if len(r.Rows) == 0 {
		_, err := fmt.Fprintf(out, "no usage from %s until %s\n", output.Printable(r.From), output.Printable(r.Until))
		return err
	}
	lines := historyCells(r, by, func(text string) string { return output.Dash(output.Printable(text)) })
	t := output.NewTable(output.WideWriter{Writer: out})
	fmt.Fprintln(t, strings.ToUpper(strings.Join(lines[0], "\t")))
	for _, cells := range lines[1:] {
		fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	return t.Flush()
}

func printHistoryCSV(out io.Writer, r *overview.UsageHistory, by []string) error {
	lines := historyCells(r, by, spreadsheetText)
	var text strings.Builder
	for _, cells := range lines[:len(lines)-1] {
		text.WriteString(strings.Join(cells, ",") + "\n")
	}
	_, err := io.WriteString(out, text.String())
	return err
}

// printUnusual prints a line for each unit in which a customer stands out.
func printUnusual(out io.Writer, r *overview.UsageHistory, asCSV bool) error {
	lines := func(header, separator string, escape func(string) string) string {
		var text strings.Builder
		text.WriteString(header + "\n")
		for _, row := range r.Rows {
			for _, unit := range slices.Sorted(maps.Keys(row.Usual)) {
				cells := []string{row.Day, row.Subject, unit, row.Usage[unit], row.Usual[unit]}
				for i := range cells {
					cells[i] = escape(cells[i])
				}
				text.WriteString(strings.Join(cells, separator) + "\n")
			}
		}
		return text.String()
	}
	if asCSV {
		_, err := io.WriteString(out, lines("day,subject,unit,used,usual", ",", spreadsheetText))
		return err
	}
	if len(r.Rows) == 0 {
		_, err := fmt.Fprintf(out, "no unusual usage from %s until %s\n", output.Printable(r.From),
			output.Printable(r.Until))
		return err
	}
	t := output.NewTable(output.WideWriter{Writer: out})
	fmt.Fprint(t, lines("DAY\tSUBJECT\tUNIT\tUSED\tUSUAL", "\t", output.Printable))
	return t.Flush()
}

// formulaStart matches where a spreadsheet may begin a formula. Some locales split cells at semicolons.
var formulaStart = regexp.MustCompile(`(^|;)([\s\p{Z}"]*[-=+@＝＋－＠])`)

// spreadsheetText returns a CSV field that spreadsheets do not evaluate.
func spreadsheetText(text string) string {
	text = formulaStart.ReplaceAllString(output.Printable(text), "$1'$2")
	if strings.ContainsAny(text, `",;`) {
		return `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
	}
	return text
}

// PrintHistoryGaps prints a line for each period in which a node's usage is missing from r.
func PrintHistoryGaps(out io.Writer, r *overview.UsageHistory) {
	for _, g := range r.Missing {
		text := fmt.Sprintf("incomplete: node %s, from %s until %s: %s", g.Node, g.From, g.Until, g.Reason)
		fmt.Fprintln(out, output.Printable(text))
	}
}
