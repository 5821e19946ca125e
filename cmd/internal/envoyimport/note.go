package envoyimport

import "fmt"

// A Note describes something that could not be converted.
type Note struct {
	// File, Line (1-based) and Field locate the setting.
	File  string
	Line  int
	Field string
	// Text gives the reason and a workaround.
	Text string
	// ChangesDecisions reports whether some decisions differ as a result.
	ChangesDecisions bool
}

// String returns "file:line: field: text".
func (n Note) String() string { return fmt.Sprintf("%s:%d: %s: %s", n.File, n.Line, n.Field, n.Text) }

func unreachableNote(d *descriptor) Note {
	const text = "omitted, because an earlier pattern takes all its requests, also in Envoy's service: " +
		"to apply it, move its descriptor above that pattern"
	return Note{File: d.file, Line: d.line, Field: "rate_limit", Text: text}
}
