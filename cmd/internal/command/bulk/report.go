package bulk

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/cmd/internal/english"
)

// A lineMessage is an error in a line, or in a dry run the change that the line would make.
type lineMessage struct {
	line int
	text string
}

// A lineSample counts the lines of one kind, and keeps the numbers of the first five.
type lineSample struct {
	count int
	lines []string
}

func (n *lineSample) add(line int) {
	n.count++
	if n.count <= 5 {
		n.lines = append(n.lines, fmt.Sprint(line))
	}
}

func (n *lineSample) String() string {
	text := strings.Join(n.lines, ", ")
	if n.count > len(n.lines) {
		text += fmt.Sprintf(" and %s more", english.Number(int64(n.count-len(n.lines))))
	}
	if n.count == 1 {
		return "line " + text
	}
	return "lines " + text
}

// Counts counts the lines of a file by their result.
type Counts struct {
	Applied, Refused int
	// Of the applied lines: those that remove something, those that change nothing, and those that
	// are neither on disk nor replicated.
	Removed, Unchanged int
	unsafe             int
	fresh, changed     int // only in a dry run
}

// JSONNull is the state of a key that is not stored, in Was and Limits of a [Result].
const JSONNull = "null"

// fail records why the import ends early. The first error wins.
func (im *importer) fail(err error) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if im.failure == nil {
		im.failure = err
	}
}

// refuse records that a line was rejected.
func (im *importer) refuse(line int, text string) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.Refused++
	im.errors = insertMessage(im.errors, lineMessage{line, text})
}

// insertMessage inserts e in line order, and keeps only the first maxLinesShown messages.
func insertMessage(all []lineMessage, e lineMessage) []lineMessage {
	at, _ := slices.BinarySearchFunc(all, e, func(a, b lineMessage) int { return cmp.Compare(a.line, b.line) })
	all = slices.Insert(all, at, e)
	return all[:min(len(all), maxLinesShown)]
}

// note records the result of an accepted line.
func (im *importer) note(l *Line, r *Result) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if r.Notice != "" {
		im.notices = append(im.notices, lineMessage{l.Number, r.Notice})
	}
	if len(r.Dropped) > 0 {
		im.dropped[strings.Join(r.Dropped, ", ")]++
	}
	if r.Warning != "" && im.warnings[r.Warning] == nil && len(im.warnings) < maxLinesShown {
		im.warnings[r.Warning] = new(lineSample)
	}
	if lines := im.warnings[r.Warning]; lines != nil {
		lines.add(l.Number)
	}
	if im.dryRun {
		im.notePlanned(l.Number, r)
		return
	}
	im.Applied++
	if l.Removes {
		im.Removed++
	}
	if r.Unchanged {
		im.Unchanged++
	}
	if !r.Kept && !r.Copied {
		im.unsafe++
	}
}

// notePlanned records what a line would change. The caller holds mu.
func (im *importer) notePlanned(line int, r *Result) {
	before, after := string(r.Was), string(r.Limits)
	text := ""
	switch {
	case before == after:
		im.Unchanged++
		return
	case before == JSONNull:
		im.fresh++
		text = "new: " + after
	case after == JSONNull:
		im.changed++
		text = "removed: " + before
	default:
		im.changed++
		text = fmt.Sprintf("changed: %s, was %s", after, before)
	}
	im.changes = insertMessage(im.changes, lineMessage{line, text})
}

// report prints the result of the import to stdout, and errors and warnings to stderr.
func (im *importer) report(cmd *cobra.Command) error {
	notes := cmd.ErrOrStderr()
	if len(im.ignored) > 0 {
		fmt.Fprintf(notes, "%s: ignored column %s\n", im.name, strings.Join(im.ignored, ", "))
	}
	if im.composed.count > 0 {
		fmt.Fprintf(notes, "%s: %s: keys with decomposed accents (NFD) were normalized to NFC\n", im.name, &im.composed)
	}
	if im.repeated.count > 0 {
		fmt.Fprintf(notes, "%s: %s: duplicate of an earlier line\n", im.name, &im.repeated)
	}
	show := func(to io.Writer, lines []lineMessage, all int) {
		for _, e := range lines {
			fmt.Fprintf(to, "%s: %s\n", im.at(e.line), output.Printable(strings.ReplaceAll(e.text, "\n", "; ")))
		}
		if more := all - len(lines); more > 0 {
			fmt.Fprintf(to, "... and %s more\n", english.Number(int64(more)))
		}
	}
	show(notes, im.errors, im.Refused)
	text, counts := im.Summary(im.Counts)
	if im.dryRun {
		var plan strings.Builder
		show(&plan, im.changes, im.fresh+im.changed)
		text = fmt.Sprintf("%s%d new, %d changed, %d unchanged, %d refused: a dry run changes nothing\n",
			&plan, im.fresh, im.changed, im.Unchanged, im.Refused)
		counts = map[string]int{
			"new": im.fresh, "changed": im.changed, "unchanged": im.Unchanged, "refused": im.Refused,
		}
	}
	err := output.PrintResult(cmd, counts, "%s", text)
	for _, limits := range slices.Sorted(maps.Keys(im.dropped)) {
		fmt.Fprintf(notes, "drossel: warning: %s not limited by: %s\n",
			english.Count(im.dropped[limits], "key is", "keys are"), output.Printable(limits))
	}
	for _, warning := range slices.Sorted(maps.Keys(im.warnings)) {
		fmt.Fprintf(notes, "drossel: warning: %s (%s)\n", output.Printable(warning), im.warnings[warning])
	}
	slices.SortFunc(im.notices, func(a, b lineMessage) int { return cmp.Compare(a.line, b.line) })
	for _, n := range im.notices {
		fmt.Fprintf(notes, "drossel: warning: %s: %s\n", im.at(n.line), n.text)
	}
	if im.unsafe > 0 {
		fmt.Fprintf(notes, "drossel: warning: %d are only in the memory of one node (no --data-dir, no replica)\n",
			im.unsafe)
	}
	return err
}
