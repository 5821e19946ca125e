package replay

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

const (
	minWidth     = 72
	defaultWidth = 80
	maxWidth     = 160
	maxReason    = 200 // characters shown of a limiter's error
)

// WriteText writes the report for a terminal: totals, the most denied keys, a chart over time, and
// the first unparsable lines. The output is ASCII, except for printable characters in keys and
// quoted lines. width is the terminal's width in columns, clamped to between 72 and 160; 0 means
// 80.
func (r *Report) WriteText(w io.Writer, width int) error {
	if width <= 0 {
		width = defaultWidth
	}
	width = min(max(width, minWidth), maxWidth)
	var b strings.Builder
	r.writeSource(&b, width)
	r.writeTotals(&b)
	r.writeTopKeys(&b, width)
	r.writeChart(&b, width)
	r.writeBadLines(&b, width)
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write replay report: %w", err)
	}
	return nil
}

func (r *Report) writeTotals(b *strings.Builder) {
	row := func(name string, n int64, format string, args ...any) {
		line := fmt.Sprintf("%-8s  %9d  ", name, n) + fmt.Sprintf(format, args...)
		fmt.Fprintln(b, strings.TrimRight(line, " "))
	}
	span := ""
	if !r.First.IsZero() {
		span = fmt.Sprintf("%s to %s UTC", r.First.Format(time.DateTime), r.Last.Format(time.DateTime))
	}
	row("requests", r.Requests, "%s", span)
	row("admitted", r.Admitted, "%s", formatPercent(r.Admitted, r.Requests))
	row("denied", r.Denied, "%s", formatPercent(r.Denied, r.Requests))
	row("skipped", r.skipped(), "unparsable %d, without a key %d, invalid %d", r.Unparsed, r.NoKey, r.Refused)
	row("keys", r.Keys, "by %s; %d denied at least once", r.keyDescription(), r.DeniedKeys)
	row("nodes", int64(r.Nodes), "")
	if r.RefusedWhy != "" {
		fmt.Fprintf(b, "\nfirst invalid request, %s\n", weblog.Printable(r.RefusedWhy, maxReason))
	}
}

// keyDescription names the attributes that form the key.
func (r *Report) keyDescription() string {
	if len(r.By) == 0 {
		return "nothing (one shared key)"
	}
	return strings.Join(r.By, ", ")
}

func (r *Report) writeTopKeys(b *strings.Builder, width int) {
	if len(r.Top) == 0 {
		return
	}
	const numbers = 36 // columns right of the keys
	fmt.Fprintf(b, "\nmost denied keys")
	if int64(len(r.Top)) < r.DeniedKeys {
		fmt.Fprintf(b, " (%d of %d)", len(r.Top), r.DeniedKeys)
	}
	b.WriteByte('\n')
	rows := tabwriter.NewWriter(b, 0, 0, 2, ' ', tabwriter.AlignRight)
	longest := len("(all)")
	for _, k := range r.Top {
		longest = max(longest, len([]rune(r.displayKey(k.Key, width-numbers))))
	}
	fmt.Fprintf(rows, "%-*s\tdenied\tadmitted\tdenial rate\t\n", longest, "key")
	for _, k := range r.Top {
		fmt.Fprintf(rows, "%-*s\t%d\t%d\t%s\t\n", longest, r.displayKey(k.Key, width-numbers), k.Denied, k.Admitted,
			formatPercent(k.Denied, k.Denied+k.Admitted))
	}
	rows.Flush() // writing to a strings.Builder cannot fail
}

func (r *Report) displayKey(key string, limit int) string {
	if len(r.By) == 0 {
		return "(all)"
	}
	return weblog.Printable(key, limit)
}

func (r *Report) writeBadLines(b *strings.Builder, width int) {
	if len(r.Log.Bad) == 0 {
		return
	}
	fmt.Fprintf(b, "\nunparsable lines")
	if int64(len(r.Log.Bad)) < r.Unparsed {
		fmt.Fprintf(b, " (the first %d of %d)", len(r.Log.Bad), r.Unparsed)
	}
	b.WriteByte('\n')
	for _, bad := range r.Log.Bad {
		why := weblog.Place(bad.File, bad.Number) + ": " + bad.Why
		fmt.Fprintf(b, "  %s\n    %s\n", weblog.Printable(why, width-2), weblog.Printable(bad.Excerpt, width-4))
	}
}

// formatPercent formats part/whole as a percentage of fixed width.
func formatPercent(part, whole int64) string {
	if whole == 0 {
		return "    - "
	}
	return fmt.Sprintf("%5.1f%%", 100*float64(part)/float64(whole))
}

// formats returns the distinct formats of the log's lines.
func (r *Report) formats() (all []string) {
	for _, f := range r.Log.Files {
		for _, format := range f.Formats {
			if !slices.Contains(all, format) {
				all = append(all, format)
			}
		}
	}
	return all
}

// writeSource writes the detected formats and their files, with notes on client addresses and late
// requests.
func (r *Report) writeSource(b *strings.Builder, width int) {
	const column = 10
	row := func(name, format string, args ...any) {
		fmt.Fprintf(b, "%-*s%s\n", column, name, weblog.Printable(fmt.Sprintf(format, args...), width-column))
	}
	for _, format := range r.formats() {
		row("format", "%s", format)
		if len(r.Log.Files) > 1 {
			row("", "in %s", r.filesOf(format))
		}
	}
	if n := r.Log.Forwarded; n > 0 {
		row("client", "by X-Forwarded-For (requests: %d)", n)
	}
	if n := r.Log.Chained; n > r.Log.Entries/2 {
		row("client", "maybe a CDN's addresses (requests: %d); see --trusted-networks", n)
	}
	if n := r.Log.Unused; n > 0 {
		row("client", "by connection, not X-Forwarded-For (requests: %d); see --client", n)
	}
	if n := r.Log.Private; n > r.Log.Entries/2 {
		row("client", "private addresses, maybe a proxy's (requests: %d)", n)
	}
	if n := r.Log.Late; n > 0 {
		row("order", "logged too late to sort; counted at a later time (requests: %d)", n)
	}
}

// filesOf lists the files that have lines in the given format, abbreviating a long list.
func (r *Report) filesOf(format string) string {
	var names []string
	for _, f := range r.Log.Files {
		if slices.Contains(f.Formats, format) {
			names = append(names, f.Name)
		}
	}
	const shown = 3
	text := strings.Join(names[:min(len(names), shown)], ", ")
	if more := len(names) - shown; more > 0 {
		text = fmt.Sprintf("%d files: %s and %d more", len(names), text, more)
	}
	return text
}
