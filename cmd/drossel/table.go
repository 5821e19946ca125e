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
	// tableWidth is how many columns of a terminal a table takes at the most, unless --wide is given.
	tableWidth = 100
	// gap is how many of them are between two columns of a table, and lastWidth how many are left at least for the last one, whose text goes on
	// in further lines.
	gap, lastWidth = 2, 24
)

// wideOut is an output of which tables may take any width.
type wideOut struct{ io.Writer }

// addWide adds the flag by which nothing of a table is left out.
func addWide(cmd *cobra.Command) {
	cmd.Flags().Bool("wide", false, "show all columns, and do not shorten values")
}

// tableOut returns the output of a command for tables.
func tableOut(cmd *cobra.Command) io.Writer {
	if wide, _ := cmd.Flags().GetBool("wide"); wide {
		return wideOut{cmd.OutOrStdout()}
	}
	return cmd.OutOrStdout()
}

// isWide says whether tables may take any width.
func isWide(out io.Writer) bool { _, wide := out.(wideOut); return wide }

// table is written like a text/tabwriter.Writer: a tab ends a cell, and a newline the row. It fits the width of a terminal: long cells lose their
// middle, and the last cell of a row goes on in further lines.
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
			cell = cut(cell, widths[i])
			row += cell + strings.Repeat(" ", widths[i]-columns(cell)+gap)
			at += widths[i] + gap
		}
		row += strings.Join(wrapped(cells[len(cells)-1], room+min(last, lastWidth)-at), "\n"+strings.Repeat(" ", at))
		b.WriteString(strings.TrimRight(row, " ") + "\n")
	}
	_, err := io.WriteString(t.out, b.String())
	return err
}

// columnWidths returns the widths of all columns but the last cells of rows, and that of the widest of these.
func columnWidths(rows [][]string) (widths []int, last int) {
	for _, cells := range rows {
		for i, cell := range cells[:len(cells)-1] {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], columns(cell))
		}
		last = max(last, columns(cells[len(cells)-1]))
	}
	return widths, last
}

// shrink takes from the widest columns until all have room.
func shrink(widths []int, room int) {
	for {
		sum, widest := 0, 0
		for i, w := range widths {
			if sum += w + gap; w > widths[widest] {
				widest = i
			}
		}
		if sum <= room || len(widths) == 0 || widths[widest] <= 1 {
			return
		}
		widths[widest]--
	}
}

// columns returns how many columns of a terminal a text takes.
func columns(text string) (n int) {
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

// cut returns a text without its middle, if it takes more than most columns.
func cut(text string, most int) string {
	if columns(text) <= most {
		return text
	}
	all := []rune(text)
	from, to := 0, len(all)
	left := most - 1 // for the dots
	for from < to {  // from both ends in turn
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

// wrapped returns a text in lines of at most so many columns. Words that are longer lose their middle.
func wrapped(text string, most int) (lines []string) {
	if columns(text) <= most {
		return []string{text}
	}
	line := ""
	for _, word := range strings.Fields(text) {
		word = cut(word, most)
		if line != "" && columns(line)+1+columns(word) > most {
			lines, line = append(lines, line), ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, line)
}

// say prints sentences that belong to a table, in lines of its width.
func say(out io.Writer, format string, args ...any) {
	for line := range strings.Lines(fmt.Sprintf(format, args...)) {
		text, ended := strings.CutSuffix(line, "\n")
		if text = printable(text); !isWide(out) {
			text = strings.Join(wrapped(text, tableWidth), "\n")
		}
		if ended {
			text += "\n"
		}
		io.WriteString(out, text)
	}
}
