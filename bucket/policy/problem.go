package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A Problem is one error in a policy file, with its position.
type Problem struct {
	// File is the name that was passed to Parse.
	File string
	// Line and Column are 1-based.
	Line, Column int
	// Text describes the error and how to fix it.
	Text string
}

// String returns "file:line:column: text".
func (p Problem) String() string {
	return fmt.Sprintf("%s:%d:%d: %s", p.File, p.Line, p.Column, p.Text)
}

// A ParseError lists all problems in a policy file, in source order. It wraps ErrInvalidPolicy.
type ParseError struct{ Problems []Problem }

// Error returns one line for each of the first hundred problems, and counts the rest.
func (e *ParseError) Error() string {
	const maxProblems = 100
	var text strings.Builder
	for i, p := range e.Problems {
		if i == maxProblems {
			fmt.Fprintf(&text, "\nand %d more", len(e.Problems)-maxProblems)
			break
		}
		if i > 0 {
			text.WriteByte('\n')
		}
		text.WriteString(p.String())
	}
	return text.String()
}

// Unwrap returns ErrInvalidPolicy.
func (e *ParseError) Unwrap() error { return ErrInvalidPolicy }

// sort puts the problems in source order.
func (e *ParseError) sort() {
	slices.SortStableFunc(e.Problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
}
