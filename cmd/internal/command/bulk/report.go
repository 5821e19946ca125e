package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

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

// importCounts counts the lines of a file by their result.
type importCounts struct {
	applied, refused int
	// Of the applied lines: those that remove something, those that change nothing, and those that
	// are neither on disk nor replicated.
	removed, unchanged, unsafe int
	fresh, changed             int // only in a dry run
}

const jsonNull = "null"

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
	im.refused++
	im.errors = insertMessage(im.errors, lineMessage{line, text})
}

// insertMessage inserts e in line order, and keeps only the first maxLinesShown messages.
func insertMessage(all []lineMessage, e lineMessage) []lineMessage {
	at, _ := slices.BinarySearchFunc(all, e, func(a, b lineMessage) int { return cmp.Compare(a.line, b.line) })
	all = slices.Insert(all, at, e)
	return all[:min(len(all), maxLinesShown)]
}

// note records the result of an accepted line.
func (im *importer) note(l *importLine, r *importResult) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if r.notice != "" {
		im.notices = append(im.notices, lineMessage{l.line, r.notice})
	}
	if len(r.Dropped) > 0 {
		im.dropped[strings.Join(r.Dropped, ", ")]++
	}
	if r.Warning != "" && im.warnings[r.Warning] == nil && len(im.warnings) < maxLinesShown {
		im.warnings[r.Warning] = new(lineSample)
	}
	if lines := im.warnings[r.Warning]; lines != nil {
		lines.add(l.line)
	}
	if im.dryRun {
		im.notePlanned(l.line, r)
		return
	}
	im.applied++
	if l.removes {
		im.removed++
	}
	if r.Unchanged {
		im.unchanged++
	}
	if !r.Kept && !r.Copied {
		im.unsafe++
	}
}

// notePlanned records what a line would change. The caller holds mu.
func (im *importer) notePlanned(line int, r *importResult) {
	before, after := string(r.Was), string(r.Limits)
	text := ""
	switch {
	case before == after:
		im.unchanged++
		return
	case before == jsonNull:
		im.fresh++
		text = "new: " + after
	case after == jsonNull:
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
			fmt.Fprintf(to, "%s: %s\n", im.at(e.line), printable(strings.ReplaceAll(e.text, "\n", "; ")))
		}
		if more := all - len(lines); more > 0 {
			fmt.Fprintf(to, "... and %s more\n", english.Number(int64(more)))
		}
	}
	show(notes, im.errors, im.refused)
	text, counts := im.summary(im.importCounts)
	if im.dryRun {
		var plan strings.Builder
		show(&plan, im.changes, im.fresh+im.changed)
		text = fmt.Sprintf("%s%d new, %d changed, %d unchanged, %d refused: a dry run changes nothing\n",
			&plan, im.fresh, im.changed, im.unchanged, im.refused)
		counts = map[string]int{"new": im.fresh, "changed": im.changed, "unchanged": im.unchanged, "refused": im.refused}
	}
	err := printResult(cmd, counts, "%s", text)
	for _, limits := range slices.Sorted(maps.Keys(im.dropped)) {
		fmt.Fprintf(notes, "drossel: warning: %s not limited by: %s\n",
			english.Count(im.dropped[limits], "key is", "keys are"), printable(limits))
	}
	for _, warning := range slices.Sorted(maps.Keys(im.warnings)) {
		fmt.Fprintf(notes, "drossel: warning: %s (%s)\n", printable(warning), im.warnings[warning])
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
