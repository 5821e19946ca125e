package monitorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/command/remote"
	"github.com/drossel-dev/drossel/node"
)

// auditFlags holds the flags of drossel audit.
type auditFlags struct {
	addr, since string
	follow      bool
}

// Audit returns the command "drossel audit".
func Audit() *cobra.Command {
	var f auditFlags
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Show who changed what, when and from where",
		Long: `Collects the changes to policies, overrides, breakers, blocks and access tokens from all nodes,
and when limits were turned off.
Each node keeps its records for --audit-retention, on disk if it has a --data-dir. Nodes
also log them as the message "audit", without customers' keys. Requires the role read.

  WHO    the caller's token and address, "program" for an embedding program, or the
         source of the node's policies
  WHAT   the old and new values, and the caller's --reason

With --json, prints one change per line.

Exit codes: 0 all nodes answered, 2 some did not, and are listed.`,
		Example: `  drossel audit --since 30d --json > changes.jsonl
  drossel audit --follow`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			since, err := parseSince(f.since, time.Now())
			if err != nil {
				return err
			}
			return f.run(cmd, since)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.since, "since", "7d",
		"show changes since this `TIME`: an age such as 12h or 30d, or a date such as 2026-01-31 or "+
			"2026-01-31T08:00:00Z")
	flags.BoolVar(&f.follow, "follow", false, "keep running, and print new changes")
	remote.AddQueryFlags(cmd, &f.addr)
	return cmd
}

// parseSince parses the value of --since: an age, a date or a time.
func parseSince(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if ago, err := cli.ParseDuration(text); err == nil && ago >= 0 {
		if strings.HasSuffix(text, "d") { // calendar days, which may have 23 or 25 hours
			return now.AddDate(0, 0, -int(ago/(24*time.Hour))), nil
		}
		return now.Add(-ago), nil
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, time.DateOnly} {
		if at, err := time.ParseInLocation(layout, text, time.Local); err == nil {
			return at, nil
		}
	}
	return now, fmt.Errorf("--since is %q, want a time such as 12h, 30d, 2026-01-31 or 2026-01-31T08:00:00Z", text)
}

const (
	followEvery = 2 * time.Second
	// followOverlap is how far each poll reaches back, because records may appear late: clocks
	// differ, and nodes may be briefly unreachable.
	followOverlap = time.Minute
)

// A recordID identifies an audit record. No two records of a node have the same time.
type recordID struct {
	node string
	at   int64
}

func (f *auditFlags) run(cmd *cobra.Command, since time.Time) error {
	out := output.TableWriter(cmd)
	show := printChanges
	if output.WantsJSON(cmd) {
		show = jsonChanges
	}
	shown := make(map[recordID]bool)
	warned := ""
	for {
		var latest time.Time
		missing, err := f.read(cmd.Context(), since, func(records []node.AuditRecord) error {
			latest = records[len(records)-1].Time
			records = slices.DeleteFunc(records, func(r node.AuditRecord) bool {
				id := recordID{r.Node, r.Time.UnixNano()}
				known := shown[id]
				if f.follow {
					shown[id] = true
				}
				return known
			})
			for i := range records {
				if r := &records[i]; r.Action == "audit.gap" {
					fmt.Fprintln(cmd.ErrOrStderr(), "drossel: warning:", output.Printable(r.Node+": "+r.Detail))
				}
			}
			return show(out, records)
		})
		if err == nil {
			err = missingAuditError(missing)
		}
		if !f.follow {
			return err
		}
		text := ""
		if err != nil {
			text = err.Error()
		}
		if text != "" && text != warned { // do not repeat the warning at each poll
			fmt.Fprintln(cmd.ErrOrStderr(), "drossel: warning:", text)
		}
		warned = text
		if latest = latest.Add(-followOverlap); latest.After(since) {
			since = latest
			maps.DeleteFunc(shown, func(c recordID, _ bool) bool { return c.at <= since.UnixNano() })
		}
		select {
		case <-cmd.Context().Done():
			return nil
		case <-time.After(followEvery):
		}
	}
}

// read fetches all records after a time, and calls page for each page.
func (f *auditFlags) read(
	ctx context.Context, after time.Time, page func([]node.AuditRecord) error,
) (missing map[string]string, err error) {
	missing = make(map[string]string)
	for {
		var got node.AuditPage
		path := "/v1/audit?after=" + url.QueryEscape(after.UTC().Format(time.RFC3339Nano))
		if err := (remote.Client{Addr: f.addr}).Ask(ctx, http.MethodGet, path, nil, &got); err != nil {
			return nil, err
		}
		maps.Copy(missing, got.Missing) // a node may miss a single page
		if len(got.Records) == 0 {
			return missing, nil
		}
		after = got.Records[len(got.Records)-1].Time
		if err := page(got.Records); err != nil || !got.More {
			return missing, err
		}
	}
}

// missingAuditError returns an error that names the nodes whose records are missing, or nil.
func missingAuditError(missing map[string]string) error {
	if len(missing) == 0 {
		return nil
	}
	var lines []string
	for _, id := range slices.Sorted(maps.Keys(missing)) {
		lines = append(lines, id+": "+missing[id])
	}
	return cli.Unknown(errors.New("changes made through these nodes are missing: " +
		output.Printable(strings.Join(lines, "; "))))
}

func jsonChanges(out io.Writer, records []node.AuditRecord) error {
	for i := range records {
		if err := output.PrintJSON(out, &records[i]); err != nil {
			return err
		}
	}
	return nil
}

func printChanges(out io.Writer, records []node.AuditRecord) error {
	if len(records) == 0 {
		return nil
	}
	rows := output.NewTable(out)
	fmt.Fprintln(rows, "TIME\tNODE\tACTION\tWHO\tWHAT")
	cell := strings.NewReplacer("\t", " ", "\n", " ")
	for i := range records {
		r := &records[i]
		fmt.Fprintf(rows, "%s\t%s\t%s\t%s\t%s\n", r.Time.Local().Format(time.DateTime), cell.Replace(r.Node),
			cell.Replace(r.Action), cell.Replace(whoChanged(r)),
			cell.Replace(whatChanged(r)))
	}
	return rows.Flush()
}

func whoChanged(r *node.AuditRecord) string {
	if r.From == "" && r.Token == "" {
		return r.Via
	}
	return cmp.Or(r.Token, "no token") + " " + r.From
}

func whatChanged(r *node.AuditRecord) string {
	text := r.Name
	if len(r.Key) > 0 {
		text += " " + strings.Join(r.Key, " ")
	}
	switch {
	case r.Before != "" && r.After != "":
		text += ": " + r.Before + " -> " + r.After
	case r.Before != "" && r.Action == "customer.set": // the record has become empty
		text += ": " + r.Before + " -> active, no tier"
	case r.Before+r.After != "":
		text += ": " + r.Before + r.After
	}
	if len(r.Policies) > 0 {
		text += "; changed: " + strings.Join(r.Policies, ", ")
	}
	if r.Reason != "" {
		text += "; reason: " + r.Reason
	}
	if r.Detail != "" {
		text += "; " + r.Outcome + ": " + r.Detail
	}
	return text
}
