package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	textwidth "golang.org/x/text/width"
)

const (
	// tableWidth is the maximum width of a table without --wide, in terminal columns.
	tableWidth = 100
	// gap is the space between two columns of a table. lastWidth is the width that is reserved for
	// the last column, whose text wraps.
	gap, lastWidth = 2, 24
)

// wideOut marks an output on which tables may have any width.
type wideOut struct{ io.Writer }

// addWide adds the flag that tableOut reads.
func addWide(cmd *cobra.Command) {
	cmd.Flags().Bool("wide", false, "show all columns, and do not shorten values")
}

// tableOut returns the output to which a command writes its tables.
func tableOut(cmd *cobra.Command) io.Writer {
	if wide, _ := cmd.Flags().GetBool("wide"); wide {
		return wideOut{cmd.OutOrStdout()}
	}
	return cmd.OutOrStdout()
}

// isWide reports whether tables may have any width.
func isWide(out io.Writer) bool { _, wide := out.(wideOut); return wide }

// A table is written to like a text/tabwriter.Writer: a tab ends a cell, and a newline ends a row.
// To fit the width of a terminal, it elides the middle of long cells, and wraps the last cell of a
// row.
type table struct {
	out   io.Writer
	text  bytes.Buffer
	width int
}

func newTable(out io.Writer) *table { return &table{out: out, width: tableWidth} }

func (t *table) Write(b []byte) (int, error) { return t.text.Write(b) }

// Flush prints the table. The error is that of the output.
func (t *table) Flush() error {
	var rows [][]string
	for line := range strings.Lines(t.text.String()) {
		cells := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		for i := range cells {
			cells[i] = printable(cells[i])
		}
		rows = append(rows, cells)
	}
	t.text.Reset()
	widths, last := columnWidths(rows)
	room := t.width - min(last, lastWidth)
	if isWide(t.out) {
		room = 1 << 30
	}
	shrink(widths, room)
	var b strings.Builder
	for _, cells := range rows {
		row, at := "", 0
		for i, cell := range cells[:len(cells)-1] {
			cell = elide(cell, widths[i])
			row += cell + strings.Repeat(" ", widths[i]-displayWidth(cell)+gap)
			at += widths[i] + gap
		}
		row += strings.Join(wrapText(cells[len(cells)-1], room+min(last, lastWidth)-at), "\n"+strings.Repeat(" ", at))
		b.WriteString(strings.TrimRight(row, " ") + "\n")
	}
	_, err := io.WriteString(t.out, b.String())
	return err
}

// columnWidths returns the width of each column, ignoring the last cell of each row, and the width
// of the widest last cell.
func columnWidths(rows [][]string) (widths []int, last int) {
	for _, cells := range rows {
		for i, cell := range cells[:len(cells)-1] {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], displayWidth(cell))
		}
		last = max(last, displayWidth(cells[len(cells)-1]))
	}
	return widths, last
}

// shrink narrows the widest columns until all of them fit into room.
func shrink(widths []int, room int) {
	for {
		sum, widest := 0, 0
		for i, w := range widths {
			sum += w + gap
			if w > widths[widest] {
				widest = i
			}
		}
		if sum <= room || len(widths) == 0 || widths[widest] <= 1 {
			return
		}
		widths[widest]--
	}
}

// displayWidth returns how many terminal columns text occupies.
func displayWidth(text string) (n int) {
	for _, r := range text {
		n += columnsOf(r)
	}
	return n
}

func columnsOf(r rune) int {
	switch kind := textwidth.LookupRune(r).Kind(); {
	case unicode.In(r, unicode.Mn, unicode.Me, unicode.Cf):
		return 0
	case kind == textwidth.EastAsianWide || kind == textwidth.EastAsianFullwidth:
		return 2
	}
	return 1
}

// elide replaces the middle of text with an ellipsis if it is wider than limit.
func elide(text string, limit int) string {
	if displayWidth(text) <= limit {
		return text
	}
	all := []rune(text)
	from, to := 0, len(all)
	left := limit - 1 // for the ellipsis
	for from < to {   // keep runes from both ends alternately
		if left -= columnsOf(all[from]); left < 0 {
			break
		}
		from++
		if left -= columnsOf(all[to-1]); left < 0 || from == to {
			break
		}
		to--
	}
	return string(all[:from]) + "…" + string(all[to:])
}

// wrapText splits text into lines no wider than limit. Longer words are elided.
func wrapText(text string, limit int) (lines []string) {
	if displayWidth(text) <= limit {
		return []string{text}
	}
	line := ""
	for _, word := range strings.Fields(text) {
		word = elide(word, limit)
		if line != "" && displayWidth(line)+1+displayWidth(word) > limit {
			lines, line = append(lines, line), ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, line)
}

// printWrapped prints text that accompanies a table, wrapped to the same width.
func printWrapped(out io.Writer, format string, args ...any) {
	for line := range strings.Lines(fmt.Sprintf(format, args...)) {
		text, ended := strings.CutSuffix(line, "\n")
		text = printable(text)
		if !isWide(out) {
			text = strings.Join(wrapText(text, tableWidth), "\n")
		}
		if ended {
			text += "\n"
		}
		_, _ = io.WriteString(out, text)
	}
}
