package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// A lineMessage is an error in a line, or in a dry run the change that the line would make.
type lineError struct {
	line int
	text string
}

// A lineSample counts the lines of one kind, and keeps the numbers of the first five.
type lineNote struct {
	count int
	lines []string
}

func (n *lineNote) add(line int) {
	if n.count++; n.count <= 5 {
		n.lines = append(n.lines, fmt.Sprint(line))
	}
}

func (n *lineNote) String() string {
	text := strings.Join(n.lines, ", ")
	if n.count > len(n.lines) {
		text += fmt.Sprintf(" and %s more", thousands(int64(n.count-len(n.lines))))
	}
	if n.count == 1 {
		return "line " + text
	}
	return "lines " + text
}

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
	im.errors = noted(im.errors, lineError{line, text})
}

// insertMessage inserts e in line order, and keeps only the first maxLinesShown messages.
func noted(all []lineError, e lineError) []lineError {
	at, _ := slices.BinarySearchFunc(all, e, func(a, b lineError) int { return cmp.Compare(a.line, b.line) })
	all = slices.Insert(all, at, e)
	return all[:min(len(all), importErrors)]
}

// note records the result of an accepted line.
func (im *importer) note(line int, r *importResult) {
	im.mu.Lock()
	defer im.mu.Unlock()
	if len(r.Dropped) > 0 {
		im.dropped[strings.Join(r.Dropped, ", ")]++
	}
	if !im.dryRun {
		if im.set++; !r.Kept && !r.Copied {
			im.unsafe++
		}
		return
	}
	const nothing = "null"
	was, is := string(r.Was), string(r.Limits)
	text := ""
	switch {
	case was == is:
		im.same++
		return
	case was == nothing:
		im.fresh++
		text = "new: " + is
	case is == nothing:
		im.changed++
		text = "removed: " + was
	default:
		im.changed++
		text = fmt.Sprintf("changed: %s, was %s", is, was)
	}
	im.changes = noted(im.changes, lineError{line, text})
}

// counts returns the summary for --json.
func (im *importer) counts() map[string]int {
	if im.dryRun {
		return map[string]int{"new": im.fresh, "changed": im.changed, "unchanged": im.same, "refused": im.refused}
	}
	return map[string]int{"set": im.set, "refused": im.refused}
}

// report prints the result of the import to out, and errors and warnings to notes.
func (im *importer) report(out, notes io.Writer) {
	if len(im.ignored) > 0 {
		fmt.Fprintf(notes, "%s: ignored column %s\n", im.name, strings.Join(im.ignored, ", "))
	}
	if im.composed.count > 0 {
		fmt.Fprintf(notes, "%s: %s: keys with decomposed accents (NFD) were normalized to NFC\n", im.name, &im.composed)
	}
	if im.repeated.count > 0 {
		fmt.Fprintf(notes, "%s: %s: duplicate of an earlier line\n", im.name, &im.repeated)
	}
	show := func(to io.Writer, lines []lineError, all int) {
		for _, e := range lines {
			fmt.Fprintf(to, "%s:%d: %s\n", im.name, e.line, printable(strings.ReplaceAll(e.text, "\n", "; ")))
		}
		if more := all - len(lines); more > 0 {
			fmt.Fprintf(to, "... and %s more\n", thousands(int64(more)))
		}
	}
	if im.dryRun {
		show(out, im.changes, im.fresh+im.changed)
		fmt.Fprintf(out, "%d new, %d changed, %d unchanged, %d refused: a dry run changes nothing\n",
			im.fresh, im.changed, im.same, im.refused)
	} else {
		fmt.Fprintf(out, "%d set, %d refused\n", im.set, im.refused)
	}
	show(notes, im.errors, im.refused)
	for _, limits := range slices.Sorted(maps.Keys(im.dropped)) {
		fmt.Fprintf(notes, "drossel: warning: %s not limited by: %s\n",
			counted(im.dropped[limits], "key is", "keys are"), printable(limits))
	}
	if im.unsafe > 0 {
		fmt.Fprintf(notes, "drossel: warning: %d are only in the memory of one node (no --data-dir, no replica)\n",
			im.unsafe)
	}
}
